"""A real kubelet, an API server and a runtime without programs, in virtual time."""

import contextlib
import random

from minik8s.api.core_v1 import NODES, PODS
from minik8s.client.client import Client
from minik8s.control.apiserver.request.users import User
from minik8s.kit.crypto.tls import CertificateAuthority
from minik8s.node.kubelet.config import Config
from minik8s.node.kubelet.kubelet import Kubelet
from minik8s.node.kubelet.node.node_object import StaticNodeInfo
from minik8s.node.kubelet.pod_eviction.eviction_manager import EvictionPolicy
from minik8s.node.kubelet.runtime.cri import CriClient
from minik8s.node.runtime import server as runtime
from tests.control.apiserver.authn import tokens
from tests.control.apiserver.harness import ADMIN, local_api, running
from tests.helpers.clocks import LoopClock
from tests.helpers.ports import free_port
from tests.node.kubelet.simulated_node import SimulatedNode, summary
from tests.sim.control.steered import SteeredTransport, settle


class Machine(SimulatedNode):
    """A node whose kubelet has the parts of a real one, above a runtime that runs no programs."""

    def __init__(self, home, api, server):
        super().__init__(Client(api.as_user(ADMIN), field_manager="test"))
        self.home, self.root, self.server = home, home / "kubelet", server
        self.transport = SteeredTransport(api.as_user(User("system:node:n1", ("system:nodes",))))
        self.connection = server.connection  # of the kubelet
        self.eviction = EvictionPolicy()
        self.cri = CriClient("", lambda *_: None, server.connection)
        self.identity = CertificateAuthority(home / "pki").issue("kubelet", user="system:node:n1", hosts=["127.0.0.1"])

    @contextlib.asynccontextmanager
    async def kubelet(self, *, settles_at_end=True):
        """Runs a kubelet during the block, and lets it settle before and after it."""
        self.port = free_port()
        capacity = {"cpu": "2", "memory": "1Gi", "pods": "110"}
        config = Config(
            machine=StaticNodeInfo(
                name="n1", ip="127.0.0.1", port=self.port, capacity=capacity, pod_cidr="127.77.1.0/24"
            ),
            root=self.root,
            eviction=self.eviction,
            manifests=self.home / "manifests",
            runtime_endpoint=f"unix://{self.home}/cri.sock",
            identity=self.identity,
        )
        client = Client(self.transport, field_manager="kubelet")
        kubelet = Kubelet(config, client, clock=LoopClock(), rng=random.Random(1), connection=self.connection)
        async with running(kubelet.run()):
            await settle()
            yield
            if settles_at_end:
                await settle()

    async def state(self, name):
        return summary(await self.client.get(PODS, name, namespace="default"))

    async def lose_pods(self):
        """Does what `crictl rmp -af` does."""
        for view in (await self.cri.pod_views()).values():
            await self.cri.stop_sandbox(view.sandbox.id)
            await self.cri.remove_sandbox(view.sandbox.id)

    async def volumes_in_use(self):
        return (await self.client.get(NODES, "n1")).status.volumesInUse or []


@contextlib.asynccontextmanager
async def machine(home):
    config = runtime.Config(listen=home / "cri.sock", root=home / "runtime", engine="fake", stop_grace_s=None)
    server = runtime.RuntimeServer(config, clock=LoopClock(), rng=random.Random(1))
    async with local_api(clock=LoopClock(), config=tokens.config()) as api, running(server.run()):
        await server.connection.serving.wait()
        yield Machine(home, api, server)
