"""Controllers at work on an apiserver in process."""

import asyncio
import contextlib
import random
from collections.abc import AsyncIterator, Callable, Sequence
from dataclasses import dataclass, field
from typing import Any

from minik8s.api.errors import StatusError
from minik8s.client.client import Client
from minik8s.client.manager import Manager
from minik8s.control.apiserver.core import CoreConfig
from minik8s.control.apiserver.handler import KubernetesApi
from minik8s.control.controllers.manager import make_manager
from minik8s.control.controllers.shared.context import Config
from minik8s.kit.time.clock import Clock, SystemClock
from tests.control.apiserver.harness import ADMIN, local_api, running
from tests.helpers.clocks import LoopClock
from tests.sim.store.virtual_loop import VirtualLoop


@dataclass
class Recorder:
    """An API, and a transport to it that remembers what went through, and refuses what `refuses` says."""

    api: Any
    requests: list[Any] = field(default_factory=list)
    refuses: Callable[[Any], bool] = lambda request: False

    def as_user(self, user):
        inner = self.api.as_user(user)
        call = inner.call

        async def recorded(request):
            self.requests.append(request)
            if self.refuses(request):
                raise StatusError("Forbidden", "refused by a test")
            return await call(request)

        inner.call = recorded
        return inner


def admin_api() -> contextlib.AbstractAsyncContextManager[KubernetesApi]:
    """An API server on the loop's clock. It starts in half the time, as an administrator needs no roles."""
    return local_api(clock=LoopClock(), config=CoreConfig(authorization_modes=("AlwaysAllow",)))


@contextlib.asynccontextmanager
async def controllers(
    api: KubernetesApi, *which: Any, clock: Clock | None = None, config: Config | None = None
) -> AsyncIterator[Manager]:
    """These controllers, without a Lease."""
    clock = clock or (LoopClock() if isinstance(asyncio.get_running_loop(), VirtualLoop) else SystemClock())
    manager = manager_of(Client(api.as_user(ADMIN), field_manager="controllers"), *which, clock=clock, config=config)
    async with running(manager.run()):
        yield manager


def manager_of(client: Client, *which: Any, clock: Clock | None = None, config: Config | None = None) -> Manager:
    """What runs these controllers."""
    made: Sequence[Any] = which
    return make_manager(
        config or Config(leader_elect=False),
        client,
        clock=clock or SystemClock(),
        rng=random.Random(1),
        identity="test",
        controllers=made,
    )
