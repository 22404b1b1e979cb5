"""How pods end: in order, after their hooks, and within one grace period, whatever ends them."""

import asyncio
from itertools import product
from types import SimpleNamespace

import pytest

from minik8s.kit.rpc.status import StatusCode
from minik8s.node.kubelet.lifecycle.plan import KillContainer
from minik8s.node.kubelet.pods.termination import PodTerminator
from minik8s.node.kubelet.probes.handlers import HookError
from minik8s.node.kubelet.probes.probes import ContainerHealth
from minik8s.node.kubelet.runtime.cri import CriError
from tests.helpers.clocks import LoopClock
from tests.node.kubelet.factories import api_pod, view
from tests.node.kubelet.pods.workers import RecordingRuntime
from tests.node.kubelet.scripted_pods import (
    command,
    container,
    each_lasting_role,
    probe,
    sidecar,
    spec_with,
    with_scripted_pod,
)
from tests.sim.control.steered import in_virtual_time, settle

NEVER_S = 9999
HOOK = {"lifecycle": {"preStop": command("hook")}}
WITH_SIDECARS = {"initContainers": [sidecar("z"), sidecar("a")], "containers": [container("c"), container("d")]}


@pytest.mark.parametrize("cause", ["deletion", "deletion without a kubelet", "deadline", "preemption"])
@with_scripted_pod
async def test_containers_stop_together_and_then_sidecars_in_reverse_within_one_grace_period(pod, cause):
    large = {"resources": {"requests": {"cpu": "2"}}}
    pod.takes_s = {"c": 3, "d": 1, "a": 2, "z": NEVER_S}
    await pod.create(
        **WITH_SIDECARS | {"containers": [container("c", **large), container("d")]}, terminationGracePeriodSeconds=9
    )
    await settle(2)
    pod.reset_log()
    if cause == "deletion":
        await pod.delete()
    elif cause == "deadline":
        await pod.patch({"spec": {"activeDeadlineSeconds": 1}})
    elif cause == "preemption":
        await pod.create("critical", containers=[container("new", **large)], priorityClassName="system-node-critical")
    else:
        async with pod.without_kubelet():
            await pod.delete()
    await settle(11)
    successor = [(9, "start new")] if cause == "preemption" else []
    assert sorted(pod.log) == [(0, "term c"), (0, "term d"), (3, "term a"), (5, "term z"), (9, "kill z"), *successor]
    outcomes = {"deadline": {"Failed", "DeadlineExceeded"}, "preemption": {"Failed", "Preempting"}}
    assert outcomes.get(cause, {"Succeeded", "grace=0"}) | {"c:Completed(0)", "z:Error(137)"} <= await pod.state()
    conditions = {condition.type for condition in (await pod.get()).status.conditions}
    assert ("DisruptionTarget" in conditions) == (cause == "preemption")


@pytest.mark.parametrize(("code", "phase"), [(0, "Succeeded"), (1, "Failed")])
@with_scripted_pod
async def test_sidecars_stop_after_the_last_container_has_ended_and_do_not_decide_the_phase(pod, code, phase):
    pod.takes_s = {"a": NEVER_S, "z": NEVER_S}
    await pod.create(**WITH_SIDECARS, restartPolicy="Never", terminationGracePeriodSeconds=4)
    await pod.exit("d", code)
    pod.reset_log()
    await pod.exit("c", 0)
    await settle(7)
    assert pod.log == [(0, "term a"), (4, "kill a"), (4, "term z"), (6, "kill z")]
    assert phase in await pod.state()


@each_lasting_role
@pytest.mark.parametrize(
    ("hook_s", "fails", "term_s", "kill_s"), [(3, False, 3, 8), (3, True, 3, 8), (NEVER_S, False, 8, 10)]
)
@with_scripted_pod
async def test_pre_stop_hook_runs_before_sigterm_and_uses_up_the_grace_period(pod, role, hook_s, fails, term_s, kill_s):
    pod.takes_s = {"hook": hook_s, "c": NEVER_S}
    pod.failing = {"hook"} if fails else set()
    await pod.create(**spec_with(role, **HOOK), terminationGracePeriodSeconds=4)
    await pod.delete(8)
    await settle(11)
    assert [pod.times(action) for action in ("run hook", "term c", "kill c")] == [[0], [term_s], [kill_s]]
    assert bool(pod.events("FailedPreStopHook")) == fails


@pytest.mark.parametrize("cause", ["deletion", "probe", "probe with a grace period"])
@pytest.mark.parametrize(("grace_s", "kills_s"), [(6, [10, 12]), (0, [5, 6]), ("force", [5, 6])])
@with_scripted_pod
async def test_deletion_with_a_shorter_grace_period_ends_a_longer_one_and_repeats_no_hook(pod, cause, grace_s, kills_s):
    own_grace_s = 900 if cause == "probe with a grace period" else None
    stubborn = container("c", **HOOK, livenessProbe=probe("alive", terminationGracePeriodSeconds=own_grace_s))
    pod.takes_s = {"c": NEVER_S, "a": NEVER_S}
    pod.failing = set() if cause == "deletion" else {"alive"}
    await pod.create(initContainers=[sidecar("a")], containers=[stubborn], terminationGracePeriodSeconds=600)
    if cause == "deletion":
        await pod.delete()
    await settle(4)
    await (pod.remove() if grace_s == "force" else pod.delete(grace_s))
    await settle(13)
    assert pod.times("kill c") + pod.times("kill a") == kills_s
    assert (pod.times("run hook"), pod.times("start c")) == ([0], [0])


@with_scripted_pod
async def test_deletion_ends_the_longer_grace_period_of_a_probe(pod):
    pod.takes_s = {"c": NEVER_S}
    pod.failing = {"alive"}
    stubborn = container("c", livenessProbe=probe("alive", terminationGracePeriodSeconds=900))
    await pod.create(containers=[stubborn], terminationGracePeriodSeconds=3)
    await pod.delete()
    await settle(4)
    assert pod.times("kill c") == [3]


@with_scripted_pod
async def test_other_updates_of_a_terminating_pod_do_not_renew_its_grace_period(pod):
    pod.takes_s = {"main": NEVER_S}
    await pod.create()
    await pod.delete(4)
    await settle(2)
    await pod.patch({"metadata": {"labels": {"a": "b"}}})
    await settle(3)
    assert pod.log == [(0, "start main"), (0, "term main"), (4, "kill main")]


@pytest.mark.parametrize(
    ("cause", "stage"),
    [*product(["deletion", "deadline"], ["init container", "back-off"]), ("deletion", "postStart hook")],
)
@with_scripted_pod
async def test_pod_that_ends_while_it_starts_fails_at_once_and_starts_nothing_more(pod, cause, stage):
    pod.takes_s = {"hook": NEVER_S}
    spec = spec_with("init")
    if stage == "postStart hook":
        spec = {"containers": [container("c", lifecycle={"postStart": command("hook")}), container("main")]}
    await pod.create(**spec, activeDeadlineSeconds=2 if cause == "deadline" else None)
    for _ in range(2 if stage == "back-off" else 0):
        await pod.exit("c", 1)
    assert "Pending" in await pod.state()
    if cause == "deletion":
        await pod.delete()
    await settle(2)
    assert "Failed" in await pod.state()
    assert (await pod.running(), pod.times("start main")) == ({}, [])


@with_scripted_pod
async def test_new_pod_of_the_same_name_is_unharmed_by_the_end_of_the_old_one(pod):
    pod.takes_s = {"old": NEVER_S}
    await pod.create(containers=[container("old")])
    await pod.delete()
    await pod.remove()
    await pod.create()
    await settle(3)
    assert await pod.state() == {"Running", "IP", "Sandbox", "Initialized", "Ready", "main:ready"}
    assert list(await pod.running()) == ["main"]


@with_scripted_pod
async def test_each_container_waits_only_for_its_own_hook_and_stops_also_if_that_cannot_be_run(pod):
    pod.exec_error = StatusCode.UNAVAILABLE
    await pod.create(
        containers=[container("c", lifecycle={"preStop": {"sleep": {"seconds": 3}}}), container("d", **HOOK)]
    )
    await pod.delete()
    await settle(4)
    assert (pod.times("term c"), pod.times("term d"), len(pod.events("FailedPreStopHook"))) == ([3], [0], 1)


def terminator_of(pod, runtime=None, run_hook=None, **health) -> PodTerminator:
    handlers = SimpleNamespace(run_hook=run_hook)
    terminator = PodTerminator(runtime, handlers, ContainerHealth(**health), LoopClock(), lambda *_: None)
    terminator.update_pod(pod)
    return terminator


@pytest.mark.parametrize(
    ("own_s", "deletion_s", "eviction_s", "grace_s"),
    [
        (None, None, None, 30),
        (0, None, None, 1),
        (9, 0, None, 1),
        (0, 9, None, 9),
        (9, None, 0, 1),
        (9, None, 20, 9),
        (9, 7, 5, 5),
        (9, 5, 7, 5),
    ],
)
def test_grace_period_is_that_of_the_deletion_or_the_pod_and_an_eviction_only_shortens_it(
    own_s, deletion_s, eviction_s, grace_s
):
    pod = api_pod(terminationGracePeriodSeconds=own_s, deleting=deletion_s is not None)
    pod.metadata.deletionGracePeriodSeconds = deletion_s
    terminator = terminator_of(pod)
    if eviction_s is not None:
        terminator.limit_grace_period(eviction_s)
    assert terminator.grace_s == grace_s


@pytest.mark.parametrize("outcome", ["success", "failure", "still running"])
@pytest.mark.parametrize(("cause", "grace_s"), [("deletion", 30), ("force", 1), ("eviction", 5)])
@in_virtual_time
async def test_shortened_grace_period_does_not_run_the_pre_stop_hook_again(outcome, cause, grace_s):
    hooked = []

    async def run_hook(hook, target):
        hooked.append(target.container_id)
        await asyncio.sleep(NEVER_S if outcome == "still running" else 0)
        if outcome == "failure":
            raise HookError("no")

    runtime, containers = RecordingRuntime(view()), [container("c", **HOOK)]
    terminator = terminator_of(api_pod(containers=containers), runtime, run_hook, grace_s={"c0": 900})
    killing = asyncio.create_task(terminator.kill_containers([KillContainer("c0", "c", "")], "", is_last=False))
    await asyncio.sleep(3)
    if cause == "eviction":
        terminator.limit_grace_period(5)
    else:
        terminator.update_pod(api_pod(containers=containers, deleting=True) if cause == "deletion" else None)
    await killing
    assert (hooked, runtime.grace_periods_s[-1]) == (["c0"], grace_s)


@in_virtual_time
async def test_container_that_cannot_be_stopped_delays_no_other_and_its_retry_gets_only_the_remaining_time():
    stops = []

    async def stop_container(container_id, grace_s):
        if container_id == "c":
            raise CriError("UNKNOWN", "no")
        await asyncio.sleep(10.5)
        stops.append(grace_s)

    terminator = terminator_of(api_pod(), SimpleNamespace(stop_container=stop_container))
    for _ in range(2):
        with pytest.raises(CriError):
            await terminator.kill_containers([KillContainer(name, name, "") for name in "cd"], "", is_last=True)
    assert stops == [30, 20]
