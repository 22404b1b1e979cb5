"""A scene for each destructive action of the cloud controllers."""

import contextlib
import random
from functools import partial

from minik8s.api.core_v1 import NODES, SERVICES
from minik8s.client.client import Client
from minik8s.client.manager import Manager
from minik8s.control.cloud.context import Config, Context
from minik8s.control.cloud.nodelifecycle import CloudNodeLifecycleController
from minik8s.control.cloud.provider import Provider
from minik8s.control.cloud.route import RouteController
from minik8s.control.cloud.service import ServiceController
from tests.control.apiserver.harness import ADMIN, local_api, running
from tests.control.cloud.world import CLOUD
from tests.control.old_news import Scene
from tests.helpers.clocks import LoopClock
from tests.helpers.factories import make_node
from tests.sim.control.steered import SteeredTransport, settle


class Cloud:
    """A cloud without instances. Its load balancers belong to the UIDs of Services."""

    def __init__(self):
        self.balancers, self.routes = set(), []

    async def instance_exists(self, node):
        return False

    async def ensure_load_balancer(self, service, nodes):
        self.balancers.add(service.metadata.uid)
        return [{"ip": "192.0.2.1"}]

    async def ensure_load_balancer_deleted(self, service):
        self.balancers.discard(service.metadata.uid)

    async def list_routes(self):
        return list(self.routes)

    async def create_route(self, route):
        self.routes.append(route)

    async def delete_route(self, route):
        self.routes.remove(route)


class CloudScene(Scene):
    @contextlib.asynccontextmanager
    async def running(self):
        self.cloud = Cloud()
        provider = Provider("test", instances=self.cloud, load_balancer=self.cloud, routes=self.cloud)
        async with local_api(clock=LoopClock()) as api:
            transport = SteeredTransport(api.as_user(CLOUD))
            config = Config(leader_elect=False, cluster_cidr="10.4.0.0/16")
            client = Client(transport, field_manager="cloud")
            context = Context(client, config=config, clock=LoopClock(), rng=random.Random(1), component="cloud")
            controllers = [partial(controller, provider=provider) for controller in self.controllers]
            manager = Manager("cloud", context, controllers, lease="cloud", identity="test")
            async with running(manager.run()):
                await settle(1)
                yield Client(api.as_user(ADMIN), field_manager="test"), transport
            assert not any(loop.faults for loop in manager.loops)


class NodeWithoutInstance(CloudScene):
    row, controllers, kind = "nodelifecycle.reconcile", (CloudNodeLifecycleController,), NODES

    async def provoke(self, client):
        await client.create(NODES, make_node("victim", status={"conditions": []}))

    async def cease(self, client):
        await self.patch(client, {"status": {"conditions": [{"type": "Ready", "status": "True"}]}}, "status")


class FinalizerOfBalancer(CloudScene):
    row, controllers, kind = "service._delete_balancer", (ServiceController,), SERVICES

    async def arrange(self, client):
        service = {"metadata": {"name": "victim"}, "spec": {"type": "LoadBalancer", "ports": [{"port": 80}]}}
        self.uid = (await client.create(SERVICES, service, namespace="default")).metadata.uid

    async def provoke(self, client):
        await self.patch(client, {"spec": {"type": "NodePort"}})

    async def cease(self, client):
        await self.patch(client, {"spec": {"type": "LoadBalancer"}})


class UnwantedBalancer(FinalizerOfBalancer):
    async def replace(self, client):
        await self.remove(client)
        await self.arrange(client)
        self.cloud.balancers.add(self.uid)  # by the next leader

    async def state(self, client):
        return self.uid if self.uid in self.cloud.balancers else None


class RouteOfGoneNode(CloudScene):
    row, controllers, kind = "route._delete_route", (RouteController,), NODES

    async def arrange(self, client):
        await client.create(NODES, make_node("victim", spec={"podCIDR": "10.4.1.0/24"}))

    async def provoke(self, client):
        await client.delete(NODES, "victim")

    cease = replace = arrange  # Only a successor of the Node can need the route again.

    def is_action(self, request):
        return request.verb == "get"

    async def state(self, client):
        return next(iter(self.cloud.routes), None)


SCENES = [NodeWithoutInstance, FinalizerOfBalancer, UnwantedBalancer, RouteOfGoneNode]
