"""When a pod's worker acts, waits and retries, and what it tells the kubelet. Time is virtual."""

from types import SimpleNamespace
from typing import Any
from unittest.mock import AsyncMock, call

import pytest
from msgspec.structs import replace

from minik8s.api.core_v1 import Pod
from minik8s.node.kubelet.lifecycle.launch_error import LaunchError
from minik8s.node.kubelet.lifecycle.rejections import DEADLINE_EXCEEDED, PodRejection
from minik8s.node.kubelet.pods.pod_worker import RUNTIME_RETRY_S, SEEN_S, UNEXPECTED_RETRY_S
from minik8s.node.kubelet.pods.report_policy import StatusReportPolicy
from minik8s.node.kubelet.probes.handlers import HandlerResult
from minik8s.node.kubelet.runtime.cri import CriError
from minik8s.node.kubelet.runtime.runtime_view import PodView
from tests.helpers.clocks import LoopClock
from tests.node.kubelet.factories import api_pod, ended, running, sandbox, view
from tests.node.kubelet.pods.workers import Runtime, StatusRecorder, WorkerBench, worker_of
from tests.sim.control.steered import in_virtual_time, settle

NOTHING = PodView("u1")
EVICTED = PodRejection("Evicted", "low on memory")
SHORT = StatusReportPolicy(is_short=True)


def requesting(cpu: str) -> Pod:
    return api_pod(containers=[{"name": "c", "image": "i", "resources": {"requests": {"cpu": cpu}}}])


@pytest.mark.parametrize(
    ("pod", "is_active"),
    [
        (api_pod(status={"phase": "Running"}), True),
        (replace(api_pod(), status=None), True),
        (api_pod(status={"phase": "Failed"}), False),
        (None, False),
    ],
)
@in_virtual_time
async def test_active_pod_uses_resources_from_its_admission_until_its_eviction(pod, is_active):
    worker = WorkerBench(api_pod(), NOTHING).worker
    assert not worker.uses_node_resources
    await worker.check_admission(NOTHING)
    worker.update(pod)
    assert (worker.uses_node_resources, worker.is_kubelet_terminating_pod) == (is_active, False)
    worker.evict(EVICTED, 1)
    assert (worker.uses_node_resources, worker.is_kubelet_terminating_pod) == (False, is_active)


@pytest.mark.parametrize(
    ("pod", "seen", "checks"), [(api_pod(), NOTHING, 1), (api_pod(), view(), 0), (api_pod(deleting=True), NOTHING, 0)]
)
@in_virtual_time
async def test_admission_is_checked_once_and_only_for_a_pod_that_has_yet_to_start(pod, seen, checks):
    admit = AsyncMock(return_value=None)
    worker = WorkerBench(pod, seen, admit=admit).worker
    await worker.check_admission(seen)
    await worker.check_admission(seen)
    assert admit.await_count == checks


@pytest.mark.parametrize("error", [CriError("UNAVAILABLE", "down"), LaunchError("Failed", "no")])
@in_virtual_time
async def test_admission_is_retried_after_a_transient_error(error):
    bench = WorkerBench(api_pod(), NOTHING, admit=AsyncMock(side_effect=[error, PodRejection("OutOfcpu", "full")]))
    await bench.run(2 * RUNTIME_RETRY_S)
    assert (bench.phases, bench.worker.newest_status["reason"]) == (["Failed"], "OutOfcpu")


@pytest.mark.parametrize(("limit_s", "grace_s"), [(5, 5), (60, 20)])
@in_virtual_time
async def test_evicted_pod_stops_within_the_shorter_grace_period_and_then_releases_its_volumes(limit_s, grace_s):
    release = AsyncMock()
    bench = WorkerBench(api_pod(terminationGracePeriodSeconds=20), view(running()), release=release)
    await bench.run()
    bench.worker.evict(EVICTED, limit_s)
    await bench.run()
    assert bench.runtime.grace_periods_s == [grace_s]
    assert (bench.worker.stopped.is_set(), release.await_args_list) == (False, [])
    await bench.run(grace_s)
    assert (bench.worker.stopped.is_set(), release.await_args_list) == (True, [call("u1")])
    status = bench.worker.newest_status
    assert (status["phase"], status["reason"], status["podIP"]) == ("Failed", "Evicted", sandbox().ip)
    assert bench.events == [("Warning", "Evicted", "low on memory"), ("Normal", "Killing", "Stopping container c")]


@pytest.mark.parametrize(("start_time", "left_s"), [(None, 50), ("1970-01-01T00:01:20Z", 30)])
@in_virtual_time
async def test_worker_sleeps_until_the_active_deadline_and_then_fails_the_pod(start_time, left_s):
    volumes = [{"name": "v", "configMap": {"name": "m"}}]  # Their next refresh is due after the deadline.
    pod = api_pod(activeDeadlineSeconds=50, status={"startTime": start_time}, volumes=volumes)
    bench = WorkerBench(pod, view(running()), set_up_volumes=AsyncMock())
    await bench.run(left_s - 1)
    assert (bench.runtime.looks, bench.events) == (1, [])
    await bench.run(2)
    assert bench.events == [
        ("Normal", "DeadlineExceeded", DEADLINE_EXCEEDED.message),
        ("Normal", "Killing", "Stopping container c"),
    ]
    await bench.run(30)
    assert (bench.phases[-1], bench.worker.newest_status["reason"]) == ("Failed", "DeadlineExceeded")


@pytest.mark.parametrize(
    ("error", "events", "pause_s"),
    [
        (CriError("UNAVAILABLE", "no"), [], 0),
        (CriError("NOT_FOUND", "no"), [], 0),
        (CriError("INTERNAL", "no"), [("Warning", "FailedSync", "runtime call failed: no")], 0),
        (LaunchError("FailedMount", "no"), [("Warning", "FailedMount", "no")], 0),
        (ValueError("no"), [("Warning", "FailedSync", "failed to sync the pod: ValueError: no")], UNEXPECTED_RETRY_S),
    ],
)
@in_virtual_time
async def test_failed_sync_is_retried_after_a_delay_and_emits_an_event_unless_the_error_is_expected(
    error, events, pause_s
):
    bench = WorkerBench(api_pod(), view(running()))
    bench.runtime.errors = [error]
    await bench.run(pause_s + RUNTIME_RETRY_S / 2)
    assert bench.phases == []
    await bench.run(RUNTIME_RETRY_S)
    assert (bench.phases, bench.events) == (["Running"], events)


@pytest.mark.parametrize(("age_s", "looks"), [(-1, 2), (0, 2), (SEEN_S / 2, 1), (SEEN_S, 2)])
@in_virtual_time
async def test_runtime_event_wakes_the_worker_unless_it_came_just_before_the_last_sync(age_s, looks):
    bench = WorkerBench(api_pod(), replace(view(running()), at_s=70.0))
    bench.worker.wake(60.0)  # Events also arrive before the first sync.
    await bench.run()
    bench.worker.wake(70.0 - age_s)
    await bench.run()
    assert bench.runtime.looks == looks


@pytest.mark.parametrize(("is_forced", "grace_s"), [(False, 30), (True, 1)])
@in_virtual_time
async def test_deletion_wakes_the_worker_which_removes_the_pod_and_its_files(is_forced, grace_s):
    clean_up = AsyncMock()
    bench = WorkerBench(api_pod(), view(running()), clean_up=clean_up)
    await bench.run()
    deleted = None if is_forced else api_pod(deleting=True, status=bench.worker.newest_status)
    bench.worker.update(deleted)
    await bench.run(60)
    assert (bench.runtime.grace_periods_s, bench.runtime.found) == ([grace_s], NOTHING)
    assert bench.api.is_deleted is not is_forced
    clean_up.assert_awaited_once_with(deleted or api_pod())


@in_virtual_time
async def test_update_of_a_stopped_pod_does_not_cancel_its_deletion_from_the_api():
    async def send_slowly() -> None:
        await settle()
        worker.update(api_pod(deleting=True))
        await settle()
        deletions.append(api.is_deleted)

    deletions: list[bool] = []
    api = StatusRecorder()
    api.run = send_slowly  # type: ignore[method-assign]
    worker = worker_of(api, Runtime(NOTHING), clock=LoopClock())
    worker.update(api_pod(deleting=True))
    await worker.run()
    assert deletions == [True]


@pytest.mark.parametrize("error", [None, CriError("INTERNAL", "busy")])
@in_virtual_time
async def test_orphaned_pod_is_cleaned_up_and_the_kubelet_learns_whether_its_sandbox_remains(error):
    clean_up = AsyncMock()
    bench = WorkerBench(None, view(ended()), clean_up_orphan=clean_up)
    bench.runtime.remove_sandbox = AsyncMock(side_effect=error)  # type: ignore[method-assign]
    assert not bench.worker.has_left_something
    await bench.run()
    assert bench.worker.has_left_something is (error is not None)
    clean_up.assert_awaited_once_with("u1")


@in_virtual_time
async def test_short_lifecycle_mode_reports_a_pod_that_starts_at_once_only_as_running():
    bench = WorkerBench(replace(api_pod(), status=None), NOTHING, reports=SHORT)
    await bench.run()
    assert bench.phases == ["Running"]


@in_virtual_time
async def test_short_lifecycle_mode_reports_a_pod_that_waits_for_the_network():
    is_ready = False
    bench = WorkerBench(api_pod(), NOTHING, reports=SHORT, network_is_ready=lambda: is_ready)
    await bench.run()
    assert bench.phases == ["Pending"]
    is_ready = True
    bench.worker.wake()
    await bench.run()
    assert bench.phases == ["Pending", "Running"]


@pytest.mark.parametrize("policy", [SHORT, StatusReportPolicy()])
@in_virtual_time
async def test_pod_that_waits_for_its_volumes_is_reported_once(policy):
    run_sandbox = AsyncMock(side_effect=LaunchError("ContainerCreating", "not attached", awaits_wake=True))
    bench = WorkerBench(api_pod(), NOTHING, reports=policy, run_sandbox=run_sandbox)
    await bench.run(60)
    assert bench.phases == ["Pending"]


@in_virtual_time
async def test_container_that_fails_its_liveness_probe_is_replaced_without_a_gap_in_the_status():
    async def probe(*_: Any) -> HandlerResult:
        await settle()
        return HandlerResult("success" if bench.runtime.grace_periods_s else "failure", "")

    pod = api_pod(containers=[{"name": "c", "image": "i", "livenessProbe": {"failureThreshold": 1}}])
    bench = WorkerBench(pod, view(running()), handlers=SimpleNamespace(run_probe=probe))
    await bench.run(60)
    statuses = [status["containerStatuses"][0] for status in bench.api.statuses]
    assert {(status["restartCount"], *status["state"]) for status in statuses} == {(0, "running"), (1, "running")}


@in_virtual_time
async def test_termination_message_is_reported_while_another_container_runs():
    pod = api_pod(restart="Never", containers=[{"name": "c"}, {"name": "d"}])
    read = AsyncMock(return_value=view(replace(ended(), message="bye"), running("d")))
    bench = WorkerBench(pod, view(ended(), running("d")), with_termination_messages=read)
    await bench.run()
    assert bench.worker.newest_status["containerStatuses"][0]["state"]["terminated"]["message"] == "bye"


@in_virtual_time
async def test_result_of_a_pod_is_reported_although_its_sandbox_cannot_be_stopped():
    bench = WorkerBench(api_pod(deleting=True), view(running()))
    bench.runtime.stop_sandbox = AsyncMock(side_effect=CriError("INTERNAL", "busy"))  # type: ignore[method-assign]
    await bench.run(30 + 2 * RUNTIME_RETRY_S)
    assert list(bench.worker.newest_status["containerStatuses"][0]["state"]) == ["terminated"]


@in_virtual_time
async def test_pod_keeps_its_resources_until_the_node_has_room_for_its_resize():
    bench = WorkerBench(requesting("1"), view(running()), room=AsyncMock(side_effect=["not enough cpu", ""]))
    await bench.run()
    bench.worker.update(requesting("2"))
    await bench.run()
    assert (bench.worker.pod, bench.runtime.cpu_shares) == (requesting("1"), [])
    await bench.run(60)
    assert (bench.worker.pod, bench.runtime.cpu_shares) == (requesting("2"), [2048])
    assert [event[1] for event in bench.events] == ["ResizeDeferred", "ResizeStarted", "ResizeCompleted"]


@in_virtual_time
async def test_pod_that_is_deleted_by_force_while_its_resize_is_granted_stops():
    async def room(pod: Pod) -> str:
        bench.worker.update(None)
        return ""

    bench = WorkerBench(requesting("1"), view(running()), room=room)
    await bench.run()
    bench.worker.update(requesting("2"))
    await bench.run(60)
    assert bench.runtime.found == NOTHING
