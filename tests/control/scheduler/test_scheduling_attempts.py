"""One attempt for one pod: the node that it gets, the pods that it preempts, and what is reported about it."""

import json

import pytest
from msgspec.structs import replace

from minik8s.control.scheduler.extension import Plugin
from tests.control.scheduler.factories import DELETING, NOMINATED, high, node, pod
from tests.control.scheduler.fake_api import (
    LATE_VOLUME,
    WITH_GPU,
    WITH_VOLUME,
    fake_cluster,
    gpu_slice,
    gpus,
    one_gpu,
    without,
)
from tests.sim.control.steered import in_virtual_time, settle

SMALL_AND_LARGE = [node(), node("n2", cpu="16")]
VICTIM = pod("victim", "3", on="n1")
PREEMPTED = {"type": "DisruptionTarget", "status": "True", "reason": "PreemptionByScheduler"}
READY = {"type": "Ready", "status": "True"}


def only_on(*names):
    """The affinity of a DaemonSet's pod. Several names contradict each other."""
    term = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": [name]} for name in names]}
    return {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}}


@pytest.mark.parametrize(
    ("fields", "expected"), [({}, "n2"), ({"status": NOMINATED}, "n1"), ({"affinity": only_on("n1")}, "n1")]
)
@in_virtual_time
async def test_pod_gets_the_best_node_unless_it_names_another_one(fields, expected):
    async with fake_cluster(pod(cpu="3", **fields), nodes=SMALL_AND_LARGE) as api:
        assert (api.placed(), api.attempts("scheduled")) == ({"p": expected}, 1)
        assert api.events("p") == [f"Normal Scheduled: Successfully assigned d/p to {expected}"]


@pytest.mark.parametrize(
    ("fields", "why"),
    [
        ({"cpu": "17"}, "2 Insufficient cpu."),
        ({"affinity": only_on("n1", "n2")}, "pod affinity terms conflict."),
        (
            {"cpu": "5", "affinity": only_on("n1")},
            "1 Insufficient cpu, 1 node(s) didn't satisfy plugin(s) [NodeAffinity].",
        ),
        (WITH_VOLUME, 'persistentvolumeclaim "data" not found.'),
        ({"cpu": "5"} | WITH_GPU, "1 Insufficient cpu, 1 cannot allocate all claims. still not schedulable,"),
    ],
)
@in_virtual_time
async def test_condition_and_event_say_why_a_pod_has_no_node(fields, why):
    async with fake_cluster(pod(preemptionPolicy="Never", **fields), nodes=SMALL_AND_LARGE, **one_gpu()) as api:
        message = f"0/2 nodes are available: {why} preemption: not eligible due to preemptionPolicy=Never."
        assert api.refusal("p") == f"Unschedulable: {message}"
        assert api.events("p") == [f"Warning FailedScheduling: {message}"]


@pytest.mark.parametrize(("plugin", "needs"), [("VolumeBinding", WITH_VOLUME), ("DynamicResources", WITH_GPU)])
@in_virtual_time
async def test_missing_claim_is_ignored_if_its_plugin_is_disabled(plugin, needs):
    async with fake_cluster(pod(**needs), profile=without(plugin)) as api:
        assert api.placed() == {"p": "n1"}


@in_virtual_time
async def test_node_with_the_first_choice_of_devices_is_preferred():
    objects = one_gpu({"firstAvailable": [{"name": "two"} | gpus(2), {"name": "one"} | gpus(1)]})
    objects["resourceslices"] = [gpu_slice("n1", {"name": "a"}, {"name": "b"}), gpu_slice("n2", {"name": "a"})]
    async with fake_cluster(pod(cpu="1", **WITH_GPU), nodes=SMALL_AND_LARGE, **objects) as api:
        assert api.placed() == {"p": "n1"}


@in_virtual_time
async def test_pod_that_waits_for_its_device_says_so_and_lets_others_be_bound():
    objects = one_gpu(bindingConditions=["attached"], bindingFailureConditions=["failed"])
    async with fake_cluster(pod(**WITH_GPU), config={"bindings_max": 1}, **objects) as api:
        await api.add("pods", pod("other"))
        assert (api.placed(), api.nominated()) == ({"other": "n1"}, {"p": "n1"})
        assert api.events("p") == [
            "Normal BindingConditionsPending: waiting for binding conditions for device on node n1"
        ]


@in_virtual_time
async def test_number_of_concurrent_bindings_is_limited():
    async with fake_cluster(config={"bindings_max": 2}) as api:
        async with api.holding("binding"):
            await api.add("pods", pod("a"), pod("b"), pod("c"))
            assert api.bindings() == ["a", "b"]
        assert api.bindings() == ["a", "b", "c"]


@in_virtual_time
async def test_refused_binding_is_reported_and_frees_its_room():
    async with fake_cluster(refused=["p"]) as api:
        async with api.holding("p"):
            await api.add("pods", pod(cpu="3"), pod("other", "3"))
            assert api.placed() == {}
        assert (api.placed(), api.attempts("error")) == ({"other": "n1"}, 1)
        assert api.events("p") == ["Warning FailedScheduling: binding rejected: refused"]


@in_virtual_time
async def test_refused_selected_node_annotation_is_written_again_after_the_backoff():
    async with fake_cluster(pod(**WITH_VOLUME), refused=["data"], **LATE_VOLUME) as api:
        assert "annotations" not in api.objects["persistentvolumeclaims"]["data"]["metadata"]
        api.refused.clear()
        await settle()
        notes = api.objects["persistentvolumeclaims"]["data"]["metadata"]["annotations"]
        assert notes == {"volume.kubernetes.io/selected-node": "n1"}


@in_virtual_time
async def test_refused_condition_is_written_again_after_the_backoff():
    async with fake_cluster(pod(cpu="5"), refused=["status"]) as api:
        assert api.refusal("p") == ""
        api.refused.clear()
        await settle()
        assert "Insufficient cpu" in api.refusal("p")


@in_virtual_time
async def test_each_attempt_has_a_new_state_and_fails_if_no_plugin_binds_the_pod():
    states = []

    class Declines(Plugin):
        async def bind(self, state, pod, node):
            states.append(dict(state))
            state["seen"] = True
            return False

    async with fake_cluster(pod(), plugin=Declines, profile=without("DefaultBinder", "bind")) as api:
        await settle(2)
        assert api.refusal("p") == "SchedulerError: binding rejected: no plugin has bound the pod"
        assert states == [{}, {}]


@in_virtual_time
async def test_pod_is_not_bound_to_a_node_that_was_deleted_while_it_waited_for_a_permit():
    class Slow(Plugin):
        async def permit(self, state, pod, node):
            await settle(1)

    async with fake_cluster(pod(), plugin=Slow) as api:
        await api.change("nodes", "n1", None)
        await settle(1)
        assert (api.placed(), api.refusal("p")) == ({}, 'SchedulerError: binding rejected: node "n1" no longer exists')


@in_virtual_time
async def test_any_change_wakes_a_pod_only_if_a_plugin_of_a_user_was_among_those_that_rejected_it():
    class NeedsLabels(Plugin):
        def filter(self, state, pod, node):
            return None if node.labels else "no labels"

    async with fake_cluster(pod(cpu="5"), pod("big", "17"), plugin=NeedsLabels, nodes=SMALL_AND_LARGE) as api:
        await api.change("nodes", "n2", {"metadata": {"labels": {"a": "b"}}})
        await settle()
        assert (api.placed(), api.attempts("unschedulable")) == ({"p": "n2"}, 2)


class Nominates(Plugin):
    """Takes a second to nominate the node in a pod's label. It fails if it is asked to release a node."""

    async def post_filter(self, state, pod, reasons):
        await settle(1)
        return pod.labels.get("node")

    def unreserve(self, state, pod, node):
        raise AssertionError("no node was reserved")


@pytest.mark.parametrize(
    ("priority", "nominated", "refusal"),
    [
        (0, {}, 'SchedulerError: running PostFilter plugin "Mine": there is no node "n9"'),
        (
            1,
            {"p": "n1"},
            "Unschedulable: 0/1 nodes are available: 1 Insufficient cpu. "
            "preemption: found a potential placement for pod on node n1, preempting 1 victims",
        ),
    ],
)
@in_virtual_time
async def test_post_filter_plugin_runs_only_if_preemption_fails_and_must_name_a_node(priority, nominated, refusal):
    async with fake_cluster(VICTIM, pod(cpu="3", priority=priority, labels={"node": "n9"}), plugin=Nominates) as api:
        await settle(1.5)
        assert (api.nominated(), api.refusal("p")) == (nominated, refusal)


@in_virtual_time
async def test_pod_that_is_deleted_during_post_filter_reserves_no_room():
    async with fake_cluster(pod(cpu="5", labels={"node": "n1"}), plugin=Nominates) as api:
        await api.change("pods", "p", None)
        await api.add("pods", pod("next", "1"))
        await settle()
        assert api.placed() == {"next": "n1"}


@pytest.mark.parametrize("others", [[], [node("n2", cpu="16")]], ids=["no node", "another node"])
@in_virtual_time
async def test_nomination_is_cleared_if_the_pod_is_unschedulable_or_gets_another_node(others):
    pods = pod(cpu="1", affinity=only_on("n1")), pod("big", "5", status=NOMINATED)
    async with fake_cluster(*pods, nodes=[node(), *others]) as api:
        assert (api.placed().get("p"), api.nominated()) == ("n1", {})


@in_virtual_time
async def test_preemption_evicts_the_victim_after_the_nomination_and_reports_it():
    async with fake_cluster(VICTIM) as api:
        async with api.holding("high"):
            await api.add("pods", high())
            assert api.terminating() == set(), "the nomination is written first"
        assert (api.terminating(), api.nominated()) == ({"victim"}, {"high": "n1"})
        assert api.events("victim") == ["Normal Preempted: Preempted by pod high on node n1"]
        assert (api.metric("preemption_attempts_total"), api.metric("preemption_victims_sum")) == (1, 1)


@pytest.mark.parametrize(
    ("earlier", "waits"),
    [
        (pod("earlier", on="n1", meta=DELETING, status={"conditions": [READY, PREEMPTED]}), True),
        (pod("earlier", on="n1", meta=DELETING, status={"conditions": [READY]}), False),
        (pod("earlier", on="n1", meta=DELETING, status={"conditions": [PREEMPTED | {"reason": "Other"}]}), False),
        (pod("earlier", on="n1", status={"conditions": [PREEMPTED]}), False),
        (replace(pod("earlier", on="n1", meta=DELETING), status=None), False),
    ],
)
@in_virtual_time
async def test_nominated_pod_preempts_no_more_pods_while_a_preempted_one_terminates(earlier, waits):
    async with fake_cluster(earlier, VICTIM, high(status=NOMINATED)) as api:
        assert ("victim" not in api.terminating(), api.nominated()) == (waits, {"high": "n1"})


@in_virtual_time
async def test_victim_counts_as_terminating_before_the_cache_shows_it():
    async with fake_cluster(VICTIM) as api:
        async with api.holding("victim"):
            await api.add("pods", high())
            api.unreported.add("pods")
        await api.add("nodes", node("n2", cpu="1"))
        assert api.refusal("high").endswith("not eligible due to a terminating pod on the nominated node.")


@in_virtual_time
async def test_refused_eviction_is_tried_again():
    async with fake_cluster(VICTIM, high(), refused=["victim"]) as api:
        assert api.terminating() == set()
        api.refused.clear()
        await settle()
        assert api.terminating() == {"victim"}


@in_virtual_time
async def test_nobody_is_evicted_while_the_caches_cannot_confirm_the_lack_of_room():
    async with fake_cluster(VICTIM) as api:
        with api.transport.lagging("nodes"):
            await api.add("pods", high())
            await settle(15)
            assert api.terminating() == set()
        await settle()
        assert api.terminating() == {"victim"}


@pytest.mark.parametrize(
    ("name", "patch", "evicted"),
    [
        pytest.param("high", None, set(), id="preemptor deleted"),
        pytest.param("high", {"status": {"nominatedNodeName": "n2"}}, set(), id="nominated elsewhere"),
        pytest.param("equal", None, set(), id="another pod deleted"),
        pytest.param("equal", {}, {"victim"}, id="still needed"),
    ],
)
@in_virtual_time
async def test_victim_is_spared_if_its_room_is_no_longer_needed(name, patch, evicted):
    async with fake_cluster(pod("victim", "2", on="n1"), pod("equal", "2", on="n1", priority=10)) as api:
        async with api.holding("nodes"):
            await api.add("pods", high())
            await api.change("pods", "high", {"spec": {"preemptionPolicy": "Never"}})
            await api.change("pods", name, patch)
        assert api.terminating() == evicted


@in_virtual_time
async def test_preemptor_ends_the_nominations_of_pods_with_a_lower_priority():
    async with fake_cluster(VICTIM, pod("expected", "1", status=NOMINATED, **WITH_GPU), high()) as api:
        assert (api.terminating(), api.nominated()) == ({"victim"}, {"high": "n1"})


@pytest.mark.parametrize(
    ("cpu", "nominated", "evicted"), [("4", "n2", {"victim", "small", "second"}), ("3", "n1", {"victim"})]
)
@in_virtual_time
async def test_pod_loses_its_nomination_and_preempts_elsewhere_only_if_the_preemptor_evicts(cpu, nominated, evicted):
    running = VICTIM, pod("small", "1", on="n1"), pod("second", "3", on="n2", priority=1)
    async with fake_cluster(*running, pod("middle", "3", priority=5), nodes=[node(), node("n2")]) as api:
        assert api.nominated() == {"middle": "n1"}
        await api.add("pods", pod("high", cpu, priority=10))
        assert (api.nominated(), api.terminating()) == ({"high": "n1", "middle": nominated}, evicted)


@in_virtual_time
async def test_claim_is_no_longer_reserved_for_a_pod_whose_binding_was_refused():
    async with fake_cluster(pod(**WITH_GPU), refused=["binding"], **one_gpu()) as api:
        last = [each for each in api.transport.writes if each.resource == "resourceclaims"][-1]
        assert json.loads(last.body)["status"] == {"reservedFor": [{"$patch": "delete", "uid": "p"}]}


@in_virtual_time
async def test_pod_that_a_permit_plugin_rejects_counts_as_unschedulable_and_not_as_an_error():
    class Rejects(Plugin):
        async def permit(self, state, pod, node):
            return "not now"

    async with fake_cluster(pod(), plugin=Rejects) as api:
        assert (api.attempts("unschedulable"), api.attempts("error")) == (1, 0)
