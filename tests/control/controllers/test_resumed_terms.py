"""A leader that gets its Lease back, with nobody else in between, goes on with its work."""

import random

import pytest

from minik8s.api import errors
from minik8s.api.apps_v1 import STATEFULSETS
from minik8s.api.core_v1 import NODES, PERSISTENTVOLUMECLAIMS, PODS
from minik8s.client.client import Client
from minik8s.control.apiserver.cel.device_selectors import compile_selector
from minik8s.control.controllers.nodes.node_lifecycle import NodeLifecycleController
from minik8s.control.controllers.shared.context import Config
from minik8s.control.controllers.workloads.statefulset import StatefulSetController
from minik8s.control.scheduler import scheduler
from minik8s.wire.etcd import rpc_pb2
from tests.control.apiserver.harness import ADMIN, local_core, local_store, running
from tests.control.controllers.running import manager_of
from tests.control.controllers.steered_objects import workload
from tests.helpers.clocks import LoopClock
from tests.helpers.factories import make_node, make_pod
from tests.sim.control.steered import SteeredTransport, in_virtual_time, settle, steered_controllers


@in_virtual_time
async def test_the_countdown_of_a_toleration_goes_on():
    config = Config(node_monitor_grace_s=3000)
    async with steered_controllers(NodeLifecycleController, config=config) as (client, transport):
        tolerations = [{"operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 100}]
        await client.create(NODES, make_node("n1", spec={"taints": [{"key": "off", "effect": "NoExecute"}]}))
        await client.create(PODS, make_pod(node="n1", spec={"tolerations": tolerations}))
        await settle(50)
        with transport.unreachable():
            await settle(20)
        await settle(35)
        assert (await client.get(PODS, "web", namespace="default")).metadata.deletionTimestamp


@in_virtual_time
async def test_controllers_and_the_scheduler_go_on_without_a_kind_that_cannot_be_listed():
    clock, rng = LoopClock(), random.Random(1)
    async with local_store(clock=clock) as store, local_core(clock=clock, store=store) as core:
        client, transport = Client(core.api.as_user(ADMIN), field_manager="t"), SteeredTransport()
        own = Client(transport.around(core.api.as_user(ADMIN)), field_manager="components")
        manager = manager_of(own, StatefulSetController, clock=clock, config=Config())
        binder = scheduler.Scheduler(
            scheduler.Config(), own, clock=clock, rng=rng, identity="a", compile_selector=compile_selector
        )
        await client.create(NODES, make_node())
        await client.patch(NODES, "node-0", {"spec": {"taints": None}})
        async with running(manager.run()), running(binder.run()):
            await settle()
            put = rpc_pb2.PutRequest(key=b"/registry/persistentvolumeclaims/other/old", value=b"nonsense")
            await store.txn(rpc_pb2.TxnRequest(success=[rpc_pb2.RequestOp(request_put=put)]))
            with pytest.raises(errors.StatusError):
                await client.list(PERSISTENTVOLUMECLAIMS)
            with transport.unreachable():
                await settle(20)
            await client.create(STATEFULSETS, workload(STATEFULSETS, "db"))
            await settle(40)
            assert (await client.get(PODS, "db-0", namespace="default")).spec.nodeName
