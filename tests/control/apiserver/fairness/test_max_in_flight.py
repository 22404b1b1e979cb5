"""Too many calls at a time are refused."""

import contextlib

import pytest
from prometheus_client import CollectorRegistry, generate_latest

from minik8s.api.errors import StatusError
from minik8s.api.request import Request
from minik8s.control.apiserver.audit.event import RequestOrigin
from minik8s.control.apiserver.fairness.max_in_flight import MaxInFlightConfig
from minik8s.control.apiserver.metrics import Metrics
from minik8s.control.apiserver.request.authorization import attributes_from_request
from minik8s.control.apiserver.request.users import ADMIN, User
from minik8s.control.apiserver.request_lifecycle import RequestLifecycle, RequestLimitsConfig
from minik8s.kit.time.clock import SystemClock
from tests.control.apiserver.harness import scenario

BOB = User("bob", ("system:authenticated",))


class World:
    def __init__(self, **config):
        self.registry = CollectorRegistry()
        metrics = Metrics(self.registry, lambda request: request.resource == "pods")
        self.calls = RequestLifecycle(RequestLimitsConfig(**config), metrics, clock=SystemClock())

    def serving(self, verb="get", user=BOB, resource="pods", **query):
        request = Request(verb, "", "v1", resource, "default", "a", query=query)
        return self.calls.serving(attributes_from_request(user, request), request, RequestOrigin("/"), "id")

    def metrics(self):
        return generate_latest(self.registry).decode()


@scenario
async def test_beyond_the_limit_is_429_for_all_but_administrators_and_watches():
    world = World(in_flight=MaxInFlightConfig(read_only_max=2, mutating_max=1))
    async with contextlib.AsyncExitStack() as stack:
        for _ in range(2):
            await stack.enter_async_context(world.serving("list"))
        await stack.enter_async_context(world.serving("create"))
        for verb in ("get", "patch"):
            with pytest.raises(StatusError, match="Too many requests, please try again later") as caught:
                async with world.serving(verb):
                    pass
            assert (caught.value.code, caught.value.retry_after_s) == (429, 1)
        await stack.enter_async_context(world.serving("get", user=ADMIN))
        await stack.enter_async_context(world.serving("watch"))
    assert world.calls.in_flight.total_in_flight == world.calls.long_running == 0
    async with world.serving("get"):
        pass
    assert 'apiserver_request_terminations_total{code="429"' in world.metrics()
