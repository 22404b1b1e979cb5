"""Two API servers over one store. They lose responses, lag, fall behind a compaction, and restart as a seed decides."""

import asyncio
import contextlib
import json
import random
from collections import Counter
from collections.abc import AsyncIterator
from typing import Any, NamedTuple

from cryptography.hazmat.primitives.asymmetric import ec

from minik8s.api.documents import Document
from minik8s.api.errors import StatusError
from minik8s.api.request import JSON, MERGE_PATCH, Request
from minik8s.control.apiserver.admission.enabled_plugins import AdmissionConfig
from minik8s.control.apiserver.authn.authenticator_builder import AuthenticationConfig
from minik8s.control.apiserver.authn.service_account_tokens import ServiceAccountTokenConfig
from minik8s.control.apiserver.core import ApiServerCore, CoreConfig
from minik8s.control.apiserver.reads.watch_cache import WatchCacheConfig
from minik8s.control.apiserver.request.users import ADMIN, User
from minik8s.control.apiserver.storage.store import Store, StoreError
from minik8s.kit.crypto import jws
from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.control.apiserver.harness import local_store
from tests.helpers.clocks import LoopClock
from tests.helpers.waiting import until
from tests.sim.control.unreliable_store import UnreliableStore

UNAVAILABLE, UNKNOWN = 503, 504  # A request with the first status had no effect; one with the second may have had.


class Reply(NamedTuple):
    """The response to a request, or the Status of its error."""

    code: int
    document: Document
    revision: int = 0


class ServerPair:
    """The API servers of one simulation. `reached` counts the situations that it has been in."""

    def __init__(self, store: Store, rng: random.Random, tasks: asyncio.TaskGroup) -> None:
        self.rng = rng
        self.reached: Counter[str] = Counter()
        self.cores: dict[int, ApiServerCore] = {}
        self.is_troubled = True
        self._store, self._tasks = store, tasks
        self._links = [UnreliableStore(store, rng, tasks) for _ in range(2)]
        self._runs: dict[int, asyncio.Task[None]] = {}
        private = ec.generate_private_key(ec.SECP256R1())
        public = jws.verification_key(private.public_key())
        self._config = CoreConfig(
            service_cidr="10.96.0.0/28",
            admission=AdmissionConfig(disabled=["ServiceAccount"]),
            authentication=AuthenticationConfig(
                accounts=ServiceAccountTokenConfig(jws.SigningKey(private, public), (public,))
            ),
            watch_cache=WatchCacheConfig(
                history_changes=rng.choice((2, 8, 100)), page_objects=10, bookmark_interval_s=1
            ),
        )

    async def call(
        self, verb: str, path: str, body: Any = None, *, user: User = ADMIN, server: int | None = None, **query: Any
    ) -> Reply:
        """Sends a request to either server. `path` is `plural[.group][/namespace[/name[/subresource]]]`."""
        core = self.cores[self.rng.randrange(2) if server is None else server]
        self.reached["requests to a server without a cache"] += not core.cache.filled.is_set()
        try:
            async with asyncio.timeout(60):
                response = await core.api.as_user(user).call(request(verb, path, body, **query))
        except StatusError as error:
            assert error.code != 500, f"{verb} {path}: {error.message}"
            return Reply(error.code, error.status())
        except TimeoutError:
            raise AssertionError(f"{verb} {path} does not end") from None
        return Reply(response.code, json.loads(response.body), response.revision)

    async def insist(self, verb: str, path: str, body: Any = None, **options: Any) -> Reply:
        """Repeats a request until it has taken effect."""
        is_in_doubt = False
        while (reply := await self.call(verb, path, body, **options)).code in (UNAVAILABLE, UNKNOWN):
            is_in_doubt |= reply.code == UNKNOWN
            await asyncio.sleep(0.1)
        assert reply.code < 300 or (is_in_doubt and reply.code in (404, 409)), (
            f"{verb} {path}: {reply.document['message']}"
        )
        return reply

    async def catch_up(self) -> None:
        """Waits until both servers have seen all writes so far."""
        revision = await self._newest_revision()
        await until(lambda: all(core.cache.revision >= revision for core in self.cores.values()), within_s=120)

    async def goes_on(self, pause_s: float) -> bool:
        """Pauses for up to this time. Returns whether the story goes on."""
        await asyncio.sleep(self.rng.uniform(0, pause_s))
        return self.is_troubled

    async def make_trouble(self, rounds: int) -> None:
        for _ in range(rounds):
            number, fault = self.rng.randrange(2), self.rng.choice(("lag", "broken watch", "compaction", "restart"))
            self.reached[fault] += 1
            link, duration_s = self._links[number], self.rng.choice((0.5, 2, 4))
            link.failure_rate, link.read_s = self.rng.choice((0, 0.1, 0.3)), self.rng.choice((0.002, 0.1))
            if fault == "restart":
                self.start(number)
            else:
                link.stalled_until_s = asyncio.get_running_loop().time() + duration_s
                link.breaks_after_stall = fault != "lag"
            await asyncio.sleep(0.9 * duration_s)
            if fault == "compaction":
                with contextlib.suppress(StoreError):  # Nothing was written since the last one.
                    await self._store.compact(rpc.CompactionRequest(revision=await self._newest_revision()))
            await asyncio.sleep(self.rng.uniform(0.5, 3))
        for link in self._links:
            link.failure_rate = 0
        self.is_troubled = False

    def start(self, number: int) -> None:
        """Starts or replaces a server. It gets requests at once, as it would from clients without a load balancer."""
        if number in self._runs:
            self._runs[number].cancel()
            self.cores[number].cache.end_watches()
        self.cores[number] = ApiServerCore(self._config, self._links[number], clock=LoopClock(), rng=self.rng)
        self._runs[number] = self._tasks.create_task(self.cores[number].run())

    def stop(self) -> None:
        for task in self._runs.values():
            task.cancel()

    async def _newest_revision(self) -> int:
        return (await self._store.range(rpc.RangeRequest(key=b"/"))).header.revision


@contextlib.asynccontextmanager
async def server_pair(seed: int) -> AsyncIterator[ServerPair]:
    """Yields two servers that are ready."""
    async with local_store(clock=LoopClock(), seed=seed) as store, asyncio.TaskGroup() as tasks:
        pair = ServerPair(store, random.Random(seed), tasks)
        for number in range(2):
            pair.start(number)
        await until(lambda: not any(core.not_ready_reason() for core in pair.cores.values()))
        yield pair
        pair.stop()


def request(verb: str, path: str, body: Any = None, **query: Any) -> Request:
    resource, *place = path.split("/")
    plural, _, group = resource.partition(".")
    return Request(
        verb,
        group,
        "v1",
        plural,
        *place,
        query={name: str(value) for name, value in query.items() if value},
        body=b"" if body is None else json.dumps(body).encode(),
        content_type=MERGE_PATCH if verb == "patch" else JSON,
    )


def named(name: str, **fields: Any) -> Document:
    return {"metadata": {"name": name}, **fields}
