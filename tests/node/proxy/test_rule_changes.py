"""A changed Service reaches the kernel without a look at the others, and the rules equal those rendered anew."""

import asyncio
import random
import sys

import pytest

from minik8s.node.proxy.proxy import Config, ServiceProxy
from minik8s.node.proxy.rules import RuleRenderer, apply_changes
from tests.control.apiserver.harness import scenario
from tests.helpers.clocks import LoopClock
from tests.node.proxy.factories import HOST, endpoint, endpoint_slice, render_rules, service
from tests.node.proxy.fake_kernel import replace_kernel


@pytest.mark.parametrize("seed", range(10))
def test_changed_rules_equal_those_rendered_anew(seed):
    rng, renderer = random.Random(seed), RuleRenderer()
    services, slices, rules = {}, {}, {}
    for _ in range(100):
        names = rng.sample("abcde", rng.randint(1, 3))
        for name in names:
            if rng.random() < 0.3:
                services.pop(name, None)
            else:
                shared = rng.sample(["192.0.2.1", "192.0.2.2"], rng.randint(0, 2))
                services[name] = service(name, clusterIP=f"127.3.0.{rng.randint(1, 9)}", externalIPs=shared)
            slices[name] = endpoint_slice(endpoint(f"10.4.0.{rng.randint(1, 9)}"), service_name=name)
        if rng.random() < 0.1:
            rules = renderer.render(services.values(), slices.values(), HOST)
        else:
            changed = {f"{service().metadata.namespace}/{name}": (services.get(name), [slices[name]]) for name in names}
            apply_changes(rules, renderer.render_changes(changed, HOST))
        assert rules == render_rules(services.values(), slices.values(), HOST)


@scenario
async def test_work_for_an_endpoint_does_not_grow_with_other_services(monkeypatch):
    scripts: asyncio.Queue[str] = asyncio.Queue()

    replace_kernel(monkeypatch, scripts.put)

    async def work_beside(count: int) -> int:
        """Returns the lines of the proxy that run for a change, as loops need no calls."""
        config, lines = Config(mode="nftables", cluster_cidr="10.4.0.0/16"), 0
        proxy = ServiceProxy(config, None, clock=LoopClock(), rng=random.Random(1))
        for number in range(count):
            proxy._services.store.apply("ADDED", service(f"s{number}", clusterIP=f"10.5.0.{number}"), number + 1)
        running = asyncio.create_task(proxy._backend.run())
        proxy._sync_rules()
        assert "delete table" in await scripts.get()
        new = endpoint_slice(endpoint(f"10.4.1.{count}"), service_name="s0")
        proxy._slices.store.apply("ADDED", new, 1)

        def count_lines(frame, event, argument):
            nonlocal lines
            lines += 1
            return count_lines

        before = sys.gettrace()
        sys.settrace(lambda frame, *_: count_lines if "minik8s/node/proxy" in frame.f_code.co_filename else None)
        try:
            proxy._on_slice_changed("ADDED", None, new)
            proxy._sync_rules()
            assert f"10.4.1.{count}" in await scripts.get()
        finally:
            sys.settrace(before)
        running.cancel()
        return lines

    few, many = await work_beside(1), await work_beside(200)
    assert many == pytest.approx(few, rel=0.05)
