"""Autoscalers on an apiserver in process; what is used comes from a metrics API of the test's own."""

from minik8s.api import errors
from minik8s.api.request import MERGE_PATCH
from minik8s.client.client import Client
from minik8s.control.controllers.autoscaling.horizontalpodautoscaler import HorizontalPodAutoscalerController
from minik8s.control.controllers.shared.context import Config
from minik8s.kit.time.clock import LoopClock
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
from tests.control.controllers.running import manager_of
from tests.sim.control.steered import SteeredTransport, in_virtual_time, settle
from tests.waiting import until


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
