"""Autoscalers on an apiserver in process; what is used comes from a metrics API of the test's own."""

from types import SimpleNamespace

import msgspec
import pytest

from minik8s.api import apps_v1, errors
from minik8s.api.autoscaling_v2 import HORIZONTALPODAUTOSCALERS, HorizontalPodAutoscaler
from minik8s.api.conditions import is_condition_true
from minik8s.api.request import MERGE_PATCH, Response
from minik8s.client.client import Client
from minik8s.control.controllers.autoscaling.horizontalpodautoscaler import HorizontalPodAutoscalerController
from minik8s.control.controllers.shared.context import Config
from tests.control.apiserver.extensions.samples import call
from tests.control.apiserver.harness import ADMIN, local_api, running, scenario
from tests.control.controllers.autoscalers import (
    AUTOSCALERS,
    DEPLOYMENTS,
    EVENTS,
    WHERE,
    MetricsApis,
    add_deployment,
    add_pods,
    autoscaler,
    reason,
    replicas,
    world,
)
from tests.control.controllers.factories import at, changed, deployment, pod
from tests.control.controllers.running import manager_of
from tests.control.controllers.single_steps import SteppedCluster
from tests.helpers.clocks import LoopClock
from tests.helpers.waiting import until
from tests.sim.control.steered import SteeredTransport, in_virtual_time, settle


@scenario
async def test_hpa_scales_a_deployment_up_and_down_with_cpu_usage():
    async with world(metrics={"a": "150m"}) as (handler, metrics):
        await add_deployment(handler)
        await add_pods(handler, "a")
        await call(handler, "create", AUTOSCALERS, **WHERE, document=autoscaler())
        await replicas(handler, 2)  # 150% of what is requested, where 80% is aimed at.
        await add_pods(handler, "b")
        metrics.groups["metrics"] |= {"a": "75m", "b": "75m"}
        assert (await reason(handler, "ScalingLimited", "DesiredWithinRange"))["status"] == "False"
        metrics.groups["metrics"] |= {"a": "10m", "b": "10m"}
        await replicas(handler, 1)
        found = await call(handler, "get", AUTOSCALERS, **WHERE, name="web")
        assert found["status"]["lastScaleTime"]
        said = {event["reason"]: event for event in (await call(handler, "list", EVENTS, **WHERE))["items"]}
        assert said["SuccessfulRescale"]["source"] == {"component": "horizontal-pod-autoscaler"}


@scenario
async def test_hpa_scales_a_target_that_is_updated_while_metrics_are_read():
    async with world(metrics={"a": "150m"}) as (handler, metrics):
        read = metrics.read

        async def change_and_read(*request):
            patch = {"metadata": {"annotations": {"looks": str(metrics.looks)}}}
            await call(handler, "patch", DEPLOYMENTS, **WHERE, name="web", document=patch, content_type=MERGE_PATCH)
            return await read(*request)

        metrics.read = change_and_read
        await add_deployment(handler)
        await add_pods(handler, "a")
        await call(handler, "create", AUTOSCALERS, **WHERE, document=autoscaler())
        await replicas(handler, 2)

        async def event_reasons():  # The condition SucceededRescale lasts for one sync period only.
            reasons = {event["reason"] for event in (await call(handler, "list", EVENTS, **WHERE))["items"]}
            return "SuccessfulRescale" in reasons and reasons

        assert "FailedRescale" not in await until(event_reasons)


@scenario
async def test_hpa_at_its_target_utilization_is_not_rewritten():
    async with world(metrics={"a": "80m"}) as (handler, metrics):
        await add_deployment(handler)
        await add_pods(handler, "a")
        await call(handler, "create", AUTOSCALERS, **WHERE, document=autoscaler())
        await reason(handler, "ScalingActive", "ValidMetricFound")
        before = await call(handler, "get", AUTOSCALERS, **WHERE, name="web")
        current = before["status"]["currentMetrics"][0]["resource"]["current"]
        assert current == {"averageUtilization": 80, "averageValue": "80m"}
        looks = metrics.looks

        async def was_seen_again():
            return metrics.looks > looks + 3

        await until(was_seen_again)
        assert await call(handler, "get", AUTOSCALERS, **WHERE, name="web") == before


@scenario
async def test_hpa_conditions_report_missing_target_missing_metrics_and_disabled_scaling():
    async with world() as (handler, _):
        await call(handler, "create", AUTOSCALERS, **WHERE, document=autoscaler())
        assert 'deployments.apps "web" not found' in (await reason(handler, "AbleToScale", "FailedGetScale"))["message"]
        await add_deployment(handler)
        await add_pods(handler, "a")
        said = (await reason(handler, "ScalingActive", "FailedGetResourceMetric"))["message"]
        assert said == (
            "the HPA was unable to compute the replica count: failed to get cpu utilization: unable to get metrics for "
            "resource cpu: unable to fetch metrics from resource metrics API: the server could not find the requested "
            "resource (get pods.metrics.k8s.io)"
        )
        second = autoscaler() | {"metadata": {"name": "other"}}
        await call(handler, "create", AUTOSCALERS, **WHERE, document=second)
        assert "more than one HPA" in (await reason(handler, "ScalingActive", "AmbiguousSelector"))["message"]
        await call(handler, "delete", AUTOSCALERS, **WHERE, name="other")
        patch = {"spec": {"replicas": 0}}
        where = WHERE | {"name": "web", "content_type": "application/merge-patch+json"}
        await call(handler, "patch", DEPLOYMENTS, **where, document=patch)
        await reason(handler, "ScalingActive", "ScalingDisabled")
        await call(handler, "patch", DEPLOYMENTS, **where, document={"spec": {"replicas": 9}})
        await replicas(handler, 5)


@scenario
async def test_hpa_stops_scaling_if_the_target_is_scaled_to_zero_while_metrics_are_read():
    async with world(metrics={"a": "150m"}) as (handler, metrics):
        await add_deployment(handler)
        await add_pods(handler, "a")
        read = metrics.read

        async def read_while_somebody_scales(*asked):
            off = {"spec": {"replicas": 0}}
            await call(handler, "patch", DEPLOYMENTS, **WHERE, name="web", document=off, content_type=MERGE_PATCH)
            return await read(*asked)

        metrics.read = read_while_somebody_scales
        await call(handler, "create", AUTOSCALERS, **WHERE, document=autoscaler())
        await reason(handler, "ScalingActive", "ScalingDisabled")
        assert metrics.looks == 1


@in_virtual_time
async def test_a_process_that_leads_again_waits_for_a_whole_stabilization_window():
    async def cut_off(request):
        raise errors.service_unavailable("cut off by a test")

    async def replicas_after(duration_s):
        await settle(duration_s)
        return (await call(handler, "get", DEPLOYMENTS, **WHERE, name="web"))["spec"]["replicas"]

    async with local_api(clock=LoopClock()) as api:
        metrics = api.remote_reads = MetricsApis(metrics={"a": "80m", "b": "80m"})
        handler, transport = api.as_user(ADMIN), SteeredTransport(api.as_user(ADMIN))
        await add_deployment(handler, 2)
        await add_pods(handler, "a", "b")
        await call(handler, "create", AUTOSCALERS, **WHERE, document=autoscaler())
        client = Client(transport, field_manager="controllers")
        async with running(
            manager_of(client, HorizontalPodAutoscalerController, clock=LoopClock(), config=Config()).run()
        ):
            assert await replicas_after(30) == 2
            transport.before = cut_off
            await settle(400)
            metrics.groups["metrics"] = {"a": "1m", "b": "1m"}
            transport.before = None
            assert await replicas_after(200) == 2
            assert await replicas_after(200) == 1


def metric(type_, target, **source):
    (field,) = target
    kind = {"value": "Value", "averageValue": "AverageValue", "averageUtilization": "Utilization"}[field]
    return {"type": type_, type_[0].lower() + type_[1:]: source | {"target": {"type": kind} | target}}


def queue(name="queue", **target):
    return metric("External", target, metric={"name": name})


def behavior(**directions):
    immediate = {"stabilizationWindowSeconds": 0, "policies": [{"type": "Pods", "value": 50, "periodSeconds": 60}]}
    return {"behavior": {name: immediate | directions.get(name, {}) for name in ("scaleUp", "scaleDown")}}


def autoscaled(current, metrics, **spec):
    """A Deployment with one pod, whose containers use 3 and 1 CPUs. Custom metrics are 60, and external ones 100."""
    usage = [{"name": "c", "usage": {"cpu": "3", "memory": "1"}}, {"name": "side", "usage": {"cpu": "1"}}]
    items = {
        "metrics": [{"metadata": {"name": "p"}, "timestamp": at(0), "window": "1s", "containers": usage}],
        "custom": [{"describedObject": {"name": "p"}, "timestamp": at(0), "value": "60"}],
        "external": [{"value": "70"}, {"value": "30"}],
    }

    async def respond(request):
        if request.resource == "absent" or (request.subresource, request.version) == ("old", "v1beta2"):
            raise errors.unknown_path()
        if request.resource == "empty":
            return Response(msgspec.json.encode({"items": [{"value": "0"}]}))
        if request.subresource != "scale":
            return Response(msgspec.json.encode({"items": items[request.group.partition(".")[0]]}))
        size = {"replicas": size_of(cluster)} if size_of(cluster) else {}
        meta = {"name": "web", "uid": "dep", "resourceVersion": "1"}
        return Response(msgspec.json.encode({"metadata": meta, "spec": size, "status": size | {"selector": "app=web"}}))

    document = autoscaler(metrics=metrics, maxReplicas=50, **behavior() | spec)
    document["metadata"] |= {"namespace": "d", "uid": "hpa", "generation": 1}
    containers = [{"name": name, "resources": {"requests": {"cpu": "1"}}} for name in ("c", "side")]
    member = changed(pod(), spec={"containers": containers}, status={"startTime": at(-900)})
    owner = msgspec.convert(document, HorizontalPodAutoscaler)
    cluster = SteppedCluster(HorizontalPodAutoscalerController, owner, deployment(current), member)
    cluster.server.transport = SimpleNamespace(call=respond)
    return cluster


def size_of(cluster):
    return cluster.only(apps_v1.DEPLOYMENTS).spec.replicas


SERVICE_HITS = {"metric": {"name": "hits"}, "describedObject": {"apiVersion": "v1", "kind": "Service", "name": "web"}}
TWENTY = [queue(averageValue="5")]


@pytest.mark.parametrize(
    ("current", "metrics", "spec", "expected"),
    [
        (1, [metric("Resource", {"averageUtilization": 100}, name="cpu")], {}, 2),
        (1, [metric("Resource", {"averageValue": "1"}, name="cpu")], {}, 4),
        (1, [metric("Resource", {"averageValue": "100m"}, name="memory")], {}, 1),  # One container has no sample.
        (1, [metric("ContainerResource", {"averageUtilization": 100}, name="cpu", container="c")], {}, 3),
        (1, [metric("ContainerResource", {"averageValue": "500m"}, name="cpu", container="side")], {}, 2),
        (1, [metric("Pods", {"averageValue": "10"}, metric={"name": "old"})], {}, 6),
        (6, [metric("Object", {"value": "20"}, **SERVICE_HITS)], {}, 3),
        (6, [metric("Object", {"value": "60"}, **SERVICE_HITS)], {}, 6),
        (6, [metric("Object", {"averageValue": "60"}, **SERVICE_HITS)], {}, 1),
        (1, [queue(value="50"), *TWENTY, queue(value="25")], {}, 20),
        (1, [queue("absent", value="1"), *TWENTY], {}, 20),
        (30, [queue("absent", value="1"), *TWENTY], {}, 30),
        (0, TWENTY, {}, 0),
        (0, TWENTY, {"minReplicas": 0}, 0),  # A user has stopped it, and not the autoscaler.
        (1, TWENTY, {"minReplicas": 3}, 3),
        (60, TWENTY, {}, 50),
        (19, TWENTY, behavior(scaleUp={"tolerance": "0"}), 20),
        (21, TWENTY, behavior(scaleUp={"tolerance": "0"}), 21),
        (19, TWENTY, behavior(scaleDown={"tolerance": "0"}), 19),
        (21, TWENTY, behavior(scaleDown={"tolerance": "0"}), 20),
    ],
)
def test_target_gets_the_largest_size_that_a_metric_requires_within_bounds_and_tolerances(
    current, metrics, spec, expected
):
    cluster = autoscaled(current, metrics, **spec)
    cluster.reconcile()
    assert size_of(cluster) == expected


@pytest.mark.parametrize(("direction", "sizes"), [("scaleUp", [10, 12, 12, 14]), ("scaleDown", [30, 28, 28, 26])])
def test_only_a_successful_change_uses_up_the_period_of_a_policy(direction, sizes):
    slow = {"policies": [{"type": "Pods", "value": 2, "periodSeconds": 60}]}
    cluster = autoscaled(sizes[0], TWENTY, **behavior(**{direction: slow}))
    cluster.refused["scale deployments"] = "Forbidden"
    for expected in sizes:
        cluster.reconcile(after_s=40)
        cluster.refused.clear()
        assert size_of(cluster) == expected


@pytest.mark.parametrize(("meta", "expected"), [({}, 20), ({"generation": 2}, 5), ({"uid": "next"}, 5)])
def test_only_a_changed_or_new_autoscaler_is_evaluated_before_the_end_of_the_sync_period(meta, expected):
    cluster = autoscaled(20, TWENTY).settle()
    cluster.change(HORIZONTALPODAUTOSCALERS, "web", metadata=meta, spec={"maxReplicas": 5})
    cluster.reconcile()
    assert size_of(cluster) == expected


@scenario
async def test_hpa_scales_to_zero_and_back_but_leaves_a_users_zero_alone():
    queue = {"metric": {"name": "queue"}, "target": {"type": "AverageValue", "averageValue": "10"}}
    document = autoscaler(minReplicas=0, metrics=[{"type": "External", "external": queue}])
    async with world(external={"queue": "0"}) as (handler, metrics):
        await add_deployment(handler)
        await call(handler, "create", AUTOSCALERS, **WHERE, document=document)
        await replicas(handler, 0)
        await reason(handler, "ScaledToZero", "ScaledToZero")
        metrics.groups["external"]["queue"] = "20"
        await replicas(handler, 2)
        await reason(handler, "ScaledToZero", "NotScaledToZero")

        stop = {"spec": {"replicas": 0}}
        await call(handler, "patch", DEPLOYMENTS, **WHERE, name="web", document=stop, content_type=MERGE_PATCH)
        await reason(handler, "ScalingActive", "ScalingDisabled")
        await replicas(handler, 0)
        assert (await call(handler, "get", AUTOSCALERS, **WHERE, name="web"))["status"]["observedGeneration"] == 1


@pytest.mark.parametrize(("reason", "may_be_stored"), [("Timeout", True), ("Forbidden", False)])
def test_failed_write_of_zero_is_remembered_if_it_may_have_been_stored(reason, may_be_stored):
    cluster = autoscaled(1, [queue("empty", averageValue="5")], minReplicas=0)
    cluster.refused["scale deployments"] = reason
    cluster.reconcile()
    assert is_condition_true(cluster.only(HORIZONTALPODAUTOSCALERS), "ScaledToZero") == may_be_stored


def test_zero_is_announced_before_it_is_written():
    cluster = autoscaled(1, [queue("empty", averageValue="5")], minReplicas=0)
    cluster.refused["status horizontalpodautoscalers"] = "Timeout"
    assert cluster.reconcile()[-1] == "raise Timeout"
    assert size_of(cluster) == 1


def test_target_without_pods_shows_the_whole_load():
    cluster = autoscaled(0, TWENTY, minReplicas=0)
    zero = {"type": "ScaledToZero", "status": "True"}
    cluster.change(HORIZONTALPODAUTOSCALERS, "web", status={"desiredReplicas": 0, "conditions": [zero]})
    cluster.reconcile()
    (shown,) = cluster.only(HORIZONTALPODAUTOSCALERS).status.currentMetrics
    assert (size_of(cluster), shown.external.current.averageValue) == (20, "100")


@pytest.mark.parametrize(
    ("metrics", "spec", "expected"),
    [
        ([queue("absent", averageValue="5")], {}, 0),
        ([queue("empty", averageValue="5")], {}, 2),
        (TWENTY, behavior(scaleUp={"selectPolicy": "Disabled"}), 2),
        (TWENTY, {}, 20),
    ],
    ids=["no metric", "no load", "no growth", "load"],
)
def test_raised_minimum_ends_a_zero_only_if_a_metric_can_be_read(metrics, spec, expected):
    cluster = autoscaled(0, metrics, minReplicas=2, **spec)
    zero = {"type": "ScaledToZero", "status": "True"}
    cluster.change(HORIZONTALPODAUTOSCALERS, "web", status={"desiredReplicas": 0, "conditions": [zero]})
    cluster.reconcile()
    assert size_of(cluster) == expected
    assert not any("All metrics below target" in event for event in cluster.events)
