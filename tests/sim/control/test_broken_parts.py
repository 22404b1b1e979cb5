"""The table of broken parts and controllers: in each cell, an unrelated object converges as fast as without the fault.

The part breaks for the namespace `broken`, where each controller then gets more objects than it has workers.
"""

import asyncio
import contextlib
import functools
import random

import msgspec
import pytest

from minik8s.api import errors
from minik8s.api.apiextensions_v1 import CUSTOMRESOURCEDEFINITIONS
from minik8s.api.apiregistration_v1 import APISERVICES
from minik8s.api.apps_v1 import DAEMONSETS, DEPLOYMENTS, REPLICASETS, STATEFULSETS
from minik8s.api.autoscaling_v2 import HORIZONTALPODAUTOSCALERS
from minik8s.api.batch_v1 import JOBS
from minik8s.api.coordination_v1 import LEASES
from minik8s.api.core_v1 import CONFIGMAPS, ENDPOINTS, NAMESPACES, NODES, PODS, RESOURCEQUOTAS, SERVICES
from minik8s.api.request import Response
from minik8s.client.client import Client
from minik8s.client.victims import read_live
from minik8s.control.apiserver.bodies import background_processing
from minik8s.control.apiserver.cel.device_selectors import compile_selector
from minik8s.control.apiserver.request.users import User
from minik8s.control.apiserver.webhooks.webhook_client import WebhookClient, WebhookFailed
from minik8s.control.controllers import ALL
from minik8s.control.controllers.shared.context import Config
from minik8s.control.controllers.shared.controller_refs import owner_reference
from minik8s.control.scheduler import scheduler
from minik8s.kit.time.clock import timestamp
from minik8s.wire.etcd import rpc_pb2
from tests.control.apiserver.extensions.samples import GADGETS, call, definition, gadget, version
from tests.control.apiserver.harness import ADMIN, local_core, local_store, running
from tests.control.controllers.running import manager_of
from tests.helpers.clocks import LoopClock
from tests.helpers.factories import make_node, make_pod
from tests.helpers.waiting import until
from tests.sim.control.steered import settle
from tests.sim.store.virtual_loop import run

pytestmark = pytest.mark.long

BROKEN, FINE = "broken", "fine"
COMPONENTS = User("components", ("system:masters",))
METRICS = "external.metrics.k8s.io"
HOOK = {"url": "https://webhook.invalid/"}
LATER_S = 1.5  # A kind that does not respond gets a second.
LIMIT_S = 20


class Parts:
    """The webhook and the aggregated server of a cluster, and the faults of these and of its store."""

    def __init__(self, client, store):
        self.client, self.store = client, store
        self.failure = None  # of the calls of components: "down" or "silent"

    async def fail(self, error):
        if self.failure == "silent":
            await asyncio.sleep(30)
        if self.failure:
            raise error

    async def post(self, config, url, body, credentials):
        review = msgspec.json.decode(body)
        request = review.pop("request")
        if request.get("userInfo", {}).get("username") != ADMIN.name:
            await self.fail(WebhookFailed("connection refused"))
        return msgspec.json.encode(review | {"response": {"uid": request["uid"], "allowed": True}})

    def find_server(self, request):
        return request.group == METRICS or None

    async def read(self, remote, user, request):
        await self.fail(errors.service_unavailable("connection refused"))
        resources = [{"name": f"kind{n}", "kind": f"Kind{n}", "namespaced": True} for n in range(8)]
        resources = [resource | {"verbs": ["list", "delete"]} for resource in resources]
        return Response(msgspec.json.encode({"resources": resources, "metadata": {}, "items": []}))

    async def webhook(self, kind, policy, failure):
        rule = {"operations": ["*"], "apiGroups": ["*"], "apiVersions": ["*"], "resources": ["*/*"]}
        hook = {"name": "hook.example.com", "clientConfig": HOOK, "rules": [rule | {"scope": "Namespaced"}]}
        hook |= {"sideEffects": "None", "admissionReviewVersions": ["v1"], "timeoutSeconds": 30}
        hook |= {"failurePolicy": policy, "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": BROKEN}}}
        place = ("admissionregistration.k8s.io", "v1", f"{kind}webhookconfigurations")
        await call(self.client.transport, "create", place, document={"metadata": {"name": "hook"}, "webhooks": [hook]})
        self.failure = failure

    async def conversion(self, failure):
        self.failure = failure
        await call(self.client.transport, "create", GADGETS, namespace=BROKEN, document=gadget("old"))
        conversion = {"strategy": "Webhook", "webhook": {"conversionReviewVersions": ["v1"], "clientConfig": HOOK}}
        spec = {"versions": [version(storage=False), version("v2")], "conversion": conversion}
        await self.client.patch(CUSTOMRESOURCEDEFINITIONS, "gadgets.example.com", {"spec": spec})

    async def aggregated_server(self, failure):
        spec = {"group": METRICS, "version": "v1beta1", "groupPriorityMinimum": 100, "versionPriority": 100}
        spec |= {"service": {"namespace": BROKEN, "name": "adapter"}, "insecureSkipTLSVerify": True}
        await self.client.create(APISERVICES, {"metadata": {"name": f"v1beta1.{METRICS}"}, "spec": spec})
        for value in ("True", "False"):
            status = {"conditions": [{"type": "Available", "status": value, "lastTransitionTime": _now()}]}
            await self.client.patch(APISERVICES, f"v1beta1.{METRICS}", {"status": status}, subresource="status")
            await settle(0.1)
            self.failure = failure

    async def unreadable(self, plural):
        put = rpc_pb2.PutRequest(key=f"/registry/{plural}/{BROKEN}/old".encode(), value=b"k8s:enc:aesgcm:v1:lost:")
        await self.store.txn(rpc_pb2.TxnRequest(success=[rpc_pb2.RequestOp(request_put=put)]))


FAULTS = {
    "a mutating webhook is silent and ignored": lambda parts: parts.webhook("mutating", "Ignore", "silent"),
    "a validating webhook is silent": lambda parts: parts.webhook("validating", "Fail", "silent"),
    "a validating webhook is down": lambda parts: parts.webhook("validating", "Fail", "down"),
    "a conversion is down": lambda parts: parts.conversion("down"),
    "a conversion is silent": lambda parts: parts.conversion("silent"),
    "an aggregated server is down": lambda parts: parts.aggregated_server("down"),
    "an aggregated server is silent": lambda parts: parts.aggregated_server("silent"),
    "a Secret is unreadable": lambda parts: parts.unreadable("secrets"),
    "a claim is unreadable": lambda parts: parts.unreadable("persistentvolumeclaims"),
}


def _now():
    return timestamp(LoopClock())


class Work:
    """Gives a controller something to do with objects of one name. Each method returns whether that is done."""

    def __init__(self, client, namespace, name):
        self._client, self._namespace, self._name = client, namespace, name

    async def deployment(self):
        return await self._workload(DEPLOYMENTS)

    async def statefulset(self):
        return await self._workload(STATEFULSETS, serviceName="none")

    async def daemonset(self):
        return await self._workload(DAEMONSETS)

    async def job(self):
        return await self._workload(JOBS, manualSelector=True)

    async def binding(self):
        await self._client.create(PODS, self._pod(spec={"nodeSelector": {"runs": "all"}}))
        return self._has(PODS, lambda pod: pod.spec.nodeName)

    async def endpoints(self):
        await self._create(SERVICES, spec={"selector": {"app": self._name}, "ports": [{"port": 80}]})
        return self._has(ENDPOINTS, bool)

    async def background(self):
        await self._delete_owner("Background")
        return self._has(CONFIGMAPS, lambda dependent: not dependent)

    async def foreground(self):
        return await self._delete_owner("Foreground")

    async def orphan(self):
        return await self._delete_owner("Orphan")

    async def quota(self):
        await self._create(CONFIGMAPS)
        hard = dict.fromkeys(("count/configmaps", "count/secrets", "count/gadgets.example.com"), "1000")
        await self._create(RESOURCEQUOTAS, spec={"hard": hard})
        return self._has(RESOURCEQUOTAS, lambda quota: quota.status and "count/configmaps" in (quota.status.used or {}))

    async def autoscaler(self):
        """It needs no metric for its minimum, and asks for one from then on."""
        await self._workload(REPLICASETS)
        target = {"type": "AverageValue", "averageValue": "1"}
        metric = {"type": "External", "external": {"metric": {"name": "queue"}, "target": target}}
        reference = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": self._name}
        least = 2 if self._namespace == FINE else 1
        spec = {"scaleTargetRef": reference, "minReplicas": least, "maxReplicas": 2, "metrics": [metric]}
        await self._create(HORIZONTALPODAUTOSCALERS, spec=spec)
        return self._has(REPLICASETS, lambda replicaset: replicaset.spec.replicas == 2)

    async def eviction(self):
        node = f"{self._namespace}-{self._name}"
        await self._client.create(NODES, make_node(node, spec={"taints": [{"key": "off", "effect": "NoExecute"}]}))
        await self._client.create(PODS, self._pod(node=node))
        return self._has(PODS, lambda pod: pod.metadata.deletionTimestamp)

    def _pod(self, **fields):
        return make_pod(self._name, metadata={"namespace": self._namespace}, **fields)

    async def _create(self, kind, *, metadata=None, **fields):
        document = {"metadata": {"name": self._name} | (metadata or {}), **fields}
        return await self._client.create(kind, document, namespace=self._namespace)

    def _has(self, kind, condition, name=""):
        async def is_done():
            return condition(await read_live(self._client, kind, name or self._name, namespace=self._namespace))

        return is_done

    async def _workload(self, kind, **spec):
        labels = {"app": self._name}
        pod = {"containers": [{"name": "c", "image": "i"}], "nodeSelector": {"runs": "all"}}
        pod["restartPolicy"] = "Never" if kind is JOBS else "Always"
        template = {"metadata": {"labels": labels}, "spec": pod}
        await self._create(kind, spec={"selector": {"matchLabels": labels}, "template": template, **spec})

        async def is_done():
            pods = await self._client.list(PODS, namespace=self._namespace, label_selector=f"app={self._name}")
            return any(pod.spec.nodeName for pod in pods.items)

        return is_done

    async def _delete_owner(self, propagation):
        owner = await self._create(CONFIGMAPS, metadata={"name": f"{self._name}-owner"})
        await self._create(CONFIGMAPS, metadata={"ownerReferences": [owner_reference(owner, CONFIGMAPS)]})
        await self._client.delete(CONFIGMAPS, owner.metadata.name, namespace=self._namespace, propagation=propagation)
        return self._has(CONFIGMAPS, lambda live: not live, owner.metadata.name)


WORK = [name for name in vars(Work) if not name.startswith("_")]
CROWDS = dict.fromkeys(WORK, 3) | {"binding": 70, "foreground": 21}  # more than the places for each


@contextlib.asynccontextmanager
async def control_plane(monkeypatch):
    clock = LoopClock()
    # Virtual time does not wait for the thread in which the API server would work on the definition.
    monkeypatch.setattr(background_processing, "_SMALL_BYTES_OF_EXPRESSIONS", 1 << 20)
    async with local_store(clock=clock) as store, local_core(clock=clock, store=store) as core:
        parts = core.api.remote_reads = Parts(Client(core.api.as_user(ADMIN), field_manager="test"), store)
        monkeypatch.setattr(WebhookClient, "_post", parts.post)
        for name in (BROKEN, FINE):
            await parts.client.create(NAMESPACES, {"metadata": {"name": name}})
        await parts.client.create(CUSTOMRESOURCEDEFINITIONS, definition())
        await parts.client.create(NODES, make_node(metadata={"labels": {"runs": "all"}}))
        client = Client(core.api.as_user(COMPONENTS), field_manager="components")
        manager = manager_of(client, *ALL, clock=clock, config=Config(workers=2, node_monitor_grace_s=3000))
        binder = scheduler.Scheduler(
            scheduler.Config(),
            client,
            clock=clock,
            rng=random.Random(1),
            identity="a",
            compile_selector=compile_selector,
        )
        async with running(manager.run()), running(binder.run()):
            await settle(1)
            yield parts
        assert not any(loop.faults for loop in manager.loops)


async def _seconds_for(client, work):
    loop = asyncio.get_running_loop()
    begun_s = loop.time()
    is_done = await getattr(Work(client, FINE, work), work)()
    with contextlib.suppress(AssertionError):
        await until(is_done, within_s=LIMIT_S)
    return loop.time() - begun_s


async def _terms(client):
    leases = (await client.list(LEASES, namespace="kube-system")).items
    return {lease.metadata.name: lease.spec.acquireTime for lease in leases}


@functools.cache
def row(fault):
    """Returns the seconds for each work beside a fault, and whether all leaders have kept their Leases."""

    async def measure(monkeypatch):
        async with control_plane(monkeypatch) as parts:
            client, terms = parts.client, await _terms(parts.client)
            if fault:
                await FAULTS[fault](parts)
                await settle(70)
            for work in WORK if fault else ():
                for number in range(CROWDS[work]):
                    await getattr(Work(client, BROKEN, f"{work}-{number}"), work)()
            await settle(5)
            seconds = await asyncio.gather(*(_seconds_for(client, work) for work in WORK))
            return dict(zip(WORK, seconds, strict=True)), await _terms(client) == terms

    with pytest.MonkeyPatch.context() as monkeypatch:
        return run(measure(monkeypatch))


@pytest.mark.parametrize("fault", FAULTS)
def test_unrelated_objects_converge_as_fast_as_without_the_fault_and_no_lease_is_lost(fault):
    (usual_s, _), (seconds, has_kept_leases) = row(None), row(fault)
    assert max(usual_s.values()) < LIMIT_S
    assert {work: seconds[work] for work in WORK if seconds[work] > usual_s[work] + LATER_S} == {}
    assert has_kept_leases
