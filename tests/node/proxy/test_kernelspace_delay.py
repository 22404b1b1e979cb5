"""How long changes of rules wait for the kernel, which decides whether load balancers use the node."""

import asyncio
from types import SimpleNamespace

from minik8s.node.endpoints.slices import ServiceEndpoint
from minik8s.node.proxy.kernelspace import KernelProxy
from minik8s.node.proxy.rules import FrontendRule, ServiceFrontend
from tests.control.apiserver.harness import scenario
from tests.node.proxy.fake_kernel import replace_kernel


@scenario
async def test_sync_delay_does_not_accumulate_under_constant_service_changes(monkeypatch):
    begun_s: list[float] = []
    is_enough = asyncio.Event()

    async def load(script):
        begun_s.append(asyncio.get_running_loop().time())
        change(len(begun_s))
        await asyncio.sleep(0.001)
        if len(begun_s) == 10:
            is_enough.set()
            await asyncio.Event().wait()

    def change(number):
        rule = FrontendRule("d/w", (ServiceEndpoint("10.4.0.1", 8000 + number),))
        proxy.apply({ServiceFrontend("10.5.0.1", 80): rule})

    replace_kernel(monkeypatch, load)
    proxy = KernelProxy("10.4.0.0/16", SimpleNamespace(apply=lambda rules: None, run=asyncio.Event().wait))
    change(0)
    running = asyncio.create_task(proxy.run())
    await is_enough.wait()
    assert proxy.sync_delay_s() <= asyncio.get_running_loop().time() - begun_s[-3]
    running.cancel()
