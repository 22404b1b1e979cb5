"""Which pods the scheduler takes, which changes make it try them again, and what it keeps from one term to the next."""

import pytest
from msgspec.structs import replace

from minik8s.api.nodes.simulation import COPIED
from minik8s.control.scheduler.extension import Plugin
from tests.control.scheduler.factories import DELETING, NOMINATED, high, namespace, node, pod
from tests.control.scheduler.fake_api import LATE_VOLUME, WITH_GPU, WITH_VOLUME, fake_cluster, named, one_gpu, without
from tests.sim.control.steered import in_virtual_time, settle

WEB = {"app": "web"}
NOTE = {"metadata": {"annotations": {"a": "b"}}}
ELECTED = {"leader_elect": True}
ZONES = [node(labels={"zone": "a"}), node("n2", labels={"zone": "b"}, unschedulable=True)]


def towards_web(**term):
    term |= {"topologyKey": "zone", "labelSelector": {"matchLabels": WEB}}
    return {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}


@pytest.mark.parametrize(
    ("options", "taken"),
    [
        ({}, ["plain"]),
        ({"profile": without("SchedulingGates")}, ["plain", "gated"]),
        ({"config": {"replaces_other_schedulers": True}}, ["plain", "foreign"]),
    ],
)
@in_virtual_time
async def test_only_pods_that_wait_for_this_scheduler_are_bound(options, taken):
    pods = [
        replace(pod("plain"), status=None),
        pod("bound", on="n1"),
        pod("deleted", meta=DELETING),
        pod("failed", phase="Failed"),
        pod("gated", schedulingGates=[{"name": "later"}]),
        pod("foreign", schedulerName="other"),
        pod("copied", schedulerName="other", meta={"annotations": {COPIED: "pending"}}),
    ]
    async with fake_cluster(*pods, **options) as api:
        assert api.bindings() == taken


@pytest.mark.parametrize("patch", [None, {"spec": {"nodeName": "n2"}}], ids=["deleted", "bound"])
@in_virtual_time
async def test_pod_that_needs_no_node_any_more_is_not_counted_as_pending(patch):
    async with fake_cluster(pod(nodeSelector=WEB)) as api:
        assert api.metric("pending_pods") == 1
        await api.change("pods", "p", patch)
        assert api.metric("pending_pods") == 0


@in_virtual_time
async def test_new_node_gets_the_waiting_pods_except_those_that_are_terminating():
    async with fake_cluster(pod("a"), pod("b"), nodes=[]) as api:
        await api.change("pods", "a", {"metadata": DELETING})
        await api.add("nodes", node())
        assert (api.placed(), api.metric("pending_pods")) == ({"b": "n1"}, 0)


@in_virtual_time
async def test_pod_is_tried_again_after_a_change_of_its_spec_or_labels_but_not_of_other_fields():
    async with fake_cluster(pod(cpu="5", **WITH_GPU), **one_gpu()) as api:
        assert api.attempts("unschedulable") == 1
        for patch, attempts in [
            (NOTE, 1),
            ({"status": None}, 1),
            ({"metadata": {"labels": WEB}}, 2),
            ({"spec": {"tolerations": [{"operator": "Exists"}]}}, 3),
        ]:
            await api.change("pods", "p", patch)
            assert api.attempts("unschedulable") == attempts


@in_virtual_time
async def test_pod_is_held_back_until_its_status_names_the_claim_from_its_template():
    objects = one_gpu()
    owner = {"apiVersion": "v1", "kind": "Pod", "name": "p", "uid": "p", "controller": True}
    objects["resourceclaims"][0]["metadata"]["ownerReferences"] = [owner]
    async with fake_cluster(pod(resourceClaims=[{"name": "gpu", "resourceClaimTemplateName": "t"}]), **objects) as api:
        assert (api.placed(), api.refusal("p")) == ({}, "")
        await api.change("pods", "p", {"status": {"resourceClaimStatuses": WITH_GPU["resourceClaims"]}})
        assert api.placed() == {"p": "n1"}


@pytest.mark.parametrize(
    "patch",
    [None, {"metadata": DELETING}, {"spec": {"nodeName": "n2"}}, {"status": {"nominatedNodeName": "n2"}}],
    ids=["deleted", "terminating", "bound elsewhere", "nominated elsewhere"],
)
@in_virtual_time
async def test_room_of_a_nominated_pod_is_reserved_until_it_no_longer_waits_for_that_node(patch):
    async with fake_cluster(pod(cpu="3"), pod("expected", "3", status=NOMINATED, **WITH_GPU)) as api:
        assert api.placed() == {}
        await api.change("pods", "expected", patch)
        assert api.bindings() == ["p"]
        await api.add("pods", high("500m"), pod("last", "500m"))
        assert api.bindings() == ["p", "high", "last"]


@in_virtual_time
async def test_pod_gets_the_room_of_a_binding_that_a_restore_has_undone():
    async with fake_cluster(pod("old", "3", on="n1", schedulerName="other"), pod(cpu="3")) as api:
        assert api.placed() == {"old": "n1"}
        await api.change("pods", "old", {"spec": {"nodeName": None}})
        assert api.placed() == {"p": "n1"}


@in_virtual_time
async def test_binding_requeues_pods_rejected_for_pod_affinity_but_not_those_rejected_for_resources():
    async with fake_cluster(pod(affinity=towards_web()), pod("big", "5"), nodes=ZONES) as api:
        await api.add("pods", pod("web", labels=WEB))
        assert (api.bindings(), api.attempts("unschedulable")) == (["web", "p"], 2)


@in_virtual_time
async def test_pod_affinity_follows_the_labels_of_namespaces():
    affinity = towards_web(namespaceSelector={"matchLabels": {"team": "a"}})
    pods = pod("web", on="n1", labels=WEB, namespace="other"), pod(affinity=affinity)
    async with fake_cluster(*pods, nodes=ZONES, namespaces=[namespace("other")]) as api:
        await api.change("namespaces", "other", NOTE)
        assert api.attempts("unschedulable") == 1
        await api.add("namespaces", namespace("other", team="a"))
        assert api.bindings() == ["p"]
        await api.change("namespaces", "other", None)
        await api.add("pods", pod("late", affinity=affinity))
        assert api.bindings() == ["p"]


@pytest.mark.parametrize("patch", [None, {"spec": {"selector": {"app": "db"}}}, {"spec": {"selector": None}}])
@in_virtual_time
async def test_default_constraints_spread_pods_only_while_a_service_selects_them(patch):
    constraint = {"topologyKey": "zone", "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule"}
    args = {"defaultingType": "List", "defaultConstraints": [constraint]}
    profile = {"pluginConfig": [{"name": "PodTopologySpread", "args": args}]}
    pods = pod("web", on="n1", labels=WEB), pod(labels=WEB)
    async with fake_cluster(*pods, profile=profile, nodes=ZONES, services=[named("s", spec={"selector": WEB})]) as api:
        await api.change("services", "s", NOTE)
        assert (api.bindings(), api.attempts("unschedulable")) == ([], 1)
        await api.change("services", "s", patch)
        assert api.bindings() == ["p"]


@pytest.mark.parametrize(
    ("change", "why"),
    [
        (("pods", "p", None), "the pod was preempted or deleted before its binding"),
        (("pods", "p", {"metadata": DELETING}), "the pod was preempted or deleted before its binding"),
        (("nodes", "n1", None), 'running PreBind plugin "VolumeBinding": binding volumes: its node no longer exists'),
    ],
)
@in_virtual_time
async def test_wait_for_a_volume_ends_when_the_pod_or_its_node_is_deleted(change, why):
    async with fake_cluster(pod(**WITH_VOLUME), **LATE_VOLUME) as api:
        assert api.nominated() == {"p": "n1"}
        await api.change(*change)
        assert (api.events("p"), api.nominated()) == ([f"Warning FailedScheduling: {why}"], {})
        assert api.attempts("error") == 1


@in_virtual_time
async def test_failed_volume_binding_is_a_scheduler_error():
    async with fake_cluster(pod(**WITH_VOLUME), **LATE_VOLUME) as api:
        await api.change("nodes", "n1", None)
        assert api.refusal("p").startswith('SchedulerError: running PreBind plugin "VolumeBinding"')


@in_virtual_time
async def test_pod_is_not_bound_again_for_a_change_that_is_older_than_its_binding():
    async with fake_cluster() as api:
        async with api.holding("binding"):
            await api.add("pods", pod())
            api.unreported.add("pods")
        assert (api.placed(), api.metric("pending_pods")) == ({"p": "n1"}, 0)
        api.unreported.clear()
        await api.add("pods", pod(labels=WEB))
        assert api.bindings() == ["p"]


@in_virtual_time
async def test_plugins_of_users_see_all_fields_of_a_pod():
    managers = []

    class Reads(Plugin):
        def filter(self, state, pod, node):
            managers.extend(entry.manager for entry in pod.pod.metadata.managedFields)

    async with fake_cluster(pod(meta={"managedFields": [{"manager": "helm"}]}), plugin=Reads):
        assert managers == ["helm"]


@in_virtual_time
async def test_scheduler_is_not_ready_and_binds_nothing_until_it_has_listed_all_kinds():
    async with fake_cluster(pod(), refused=["services"]) as api:
        check = api.scheduler.checks()["informer-sync"]
        assert (check(), api.placed()) == ("not yet listed: services", {})
        api.refused.clear()
        await settle()
        assert (check(), api.placed()) == (None, {"p": "n1"})


@pytest.mark.parametrize(("has_other_led", "placed"), [(False, {"p": "n1"}), (True, {})])
@in_virtual_time
async def test_reelected_leader_schedules_despite_a_failing_informer_only_if_nobody_else_has_led(has_other_led, placed):
    async with fake_cluster(config=ELECTED) as api:
        api.break_kind("services")
        async with api.holding("leases"):
            await settle(15)
            await api.add("pods", pod())
            if has_other_led:
                await api.change("leases", "kube-scheduler", {"spec": {"holderIdentity": "b", "leaseTransitions": 7}})
        await settle(20)
        assert api.objects["leases"]["kube-scheduler"]["spec"]["holderIdentity"] == "test"
        assert api.placed() == placed


@in_virtual_time
async def test_leader_that_is_elected_again_waits_for_a_cache_that_lags():
    async with fake_cluster(config=ELECTED) as api:
        with api.transport.lagging("nodes"):
            async with api.holding("leases"):
                await settle()
                await api.add("pods", pod())
            await settle()
            assert api.placed() == {}
        await settle()
        assert api.placed() == {"p": "n1"}


@in_virtual_time
async def test_reelected_leader_forgets_assumed_volume_bindings_and_device_allocations():
    async with fake_cluster(
        pod("starts-the-caches", "5", **WITH_GPU), config=ELECTED, **LATE_VOLUME, **one_gpu()
    ) as api:
        async with api.holding("leases", "data", "gpu"):
            await api.add("pods", pod("db", **WITH_VOLUME), pod(**WITH_GPU))
            await settle()
        await settle()
        assert api.placed() == {"p": "n1"}
        notes = api.objects["persistentvolumeclaims"]["data"]["metadata"]["annotations"]
        assert notes == {"volume.kubernetes.io/selected-node": "n1"}


@pytest.mark.parametrize(("refused", "successor"), [([], "test"), (["services"], None)])
@in_virtual_time
async def test_standby_offers_to_replace_a_leader_with_stale_watches_only_if_it_sees_all_kinds(refused, successor):
    lease = named("kube-scheduler", spec={"holderIdentity": "other", "leaseDurationSeconds": 60})
    lease["metadata"]["annotations"] = {"minik8s.io/stale-watches": "other"}
    async with fake_cluster(config=ELECTED, refused=refused, leases=[lease]) as api:
        await settle()
        notes = api.objects["leases"]["kube-scheduler"]["metadata"]["annotations"]
        assert notes.get("minik8s.io/successor") == successor
