"""The calls of simulated clients. A call runs a gRPC method in the member's process, and its response is judged."""

import asyncio
import datetime
import functools
import math
import random
import zlib
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Any, NamedTuple

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding

from minik8s.kit.rpc.methods import UnaryMethod
from minik8s.kit.rpc.status import RpcError, StatusCode
from minik8s.store import errors, write_ids
from tests.helpers.waiting import until
from tests.sim.store.auth_model import ROOT
from tests.sim.store.committed_history import Write
from tests.sim.store.machines import MemberProcess
from tests.sim.store.messages import METHODS
from tests.sim.store.world import World

_LOST = "the connection is lost"
_UNKNOWN_OUTCOME = (_LOST, errors.REQUEST_TIMED_OUT.text)
# A member forgets tokens when it gets a snapshot.
TRY_AGAIN = (errors.TOO_MANY_REQUESTS.text, errors.INVALID_AUTH_TOKEN.text)


class Caller(NamedTuple):
    """A user with a token, or else with a certificate. `logins` are those for which the token may have been issued."""

    user: str = ROOT
    token: str = ""
    logins: frozenset[int | None] = frozenset()
    needs_leader: bool = False


class Call:
    """A call, which is also the `ServerCall` of its method. With `on_response`, it is a stream.

    `write_id` is sent in place of that of a `write`, and must not reach the log.
    """

    def __init__(
        self,
        process: MemberProcess,
        caller: Caller,
        method: str,
        request: Any,
        on_response: Callable[[Any], Awaitable[None]] | None = None,
        write: Write | None = None,
        write_id: str = "",
    ) -> None:
        self.process, self.caller, self.method, self.request = process, caller, method, request
        self._world, self._on_response, history = process.world, on_response, process.world.history
        self.path = METHODS[method].path
        self.metadata = (("token", caller.token),) * bool(caller.token) + (("hasleader", "true"),) * caller.needs_leader
        if process.world.settings.lacks_sessions:
            write = None
            self.path = self.path.replace("minik8s.store.Sessions", "unknown")
        self.identified = write
        if write:
            write.calls.append(self)
            write_id = f"{write.session_id}-{write.number}"
        if write_id:
            header = ((write_ids.METADATA_KEY, write_id),)
            self.metadata = header + self.metadata if history.position % 3 == 0 else self.metadata + header
        self.peer_certificate = _certificate(caller.user) if caller.user and not caller.token else b""
        self.position, self.start = history.position, self._world.rules.start_read()
        self.local_position = history.position_of_index[process.applied_index]
        self.known_position = max(self.local_position, history.position_of_index[process.machine.known_index])
        self.response: Any = None
        self.outcome: Any = None
        """What the model made of the request, once that is committed."""
        self.error = self.expected_error = ""
        self.code = "UNAVAILABLE"  # of the error
        self.ended_s = math.inf
        self.is_unavailable = False
        """Whether the error says nothing about the state."""
        self.done = asyncio.Event()
        data = request.SerializeToString() + (b"" if write else history.number_field(self))
        self.size_bytes = len(data)
        self._requests: asyncio.Queue[bytes] = asyncio.Queue()
        self._requests.put_nowait(data)
        self._delivery: asyncio.Task[None] | None = None
        process.calls[self] = None
        self._task = process.spawn(self._serve(process.resolve))

    def __str__(self) -> str:
        request = " ".join(str(self.request).split())[:400]
        number = f" number {self.identified.number}" if self.identified else ""
        return f"{self.method}({request}){number} of {self.caller.user or 'nobody'} at {self.process.name}"

    @property
    def is_refused(self) -> bool:
        return self.is_unavailable and self.error not in _UNKNOWN_OUTCOME

    def logged_in_caller(self) -> Caller:
        """Return the caller with the token that this call of Authenticate has got."""
        users = [state.auth.users.get(self.request.name) for state in self._world.history.states_since(self.position)]
        logins = frozenset(user.login for user in users if user and user.password == self.request.password)
        return Caller(self.request.name, self.response.token, logins)

    def send(self, request: Any) -> None:
        self._requests.put_nowait(request.SerializeToString())

    def lose_connection(self) -> None:
        self._task.cancel()
        self._end(_LOST, is_unavailable=True)

    @property
    async def requests(self) -> AsyncIterator[bytes]:
        yield self._requests.get_nowait()
        while self.method == "Watch":
            yield await self._requests.get()

    def try_write(self, messages: list[bytes], bytes_max: float) -> bool:
        if self._delivery and not self._delivery.done():
            return False
        self._delivery = self.process.spawn(self._deliver(*messages))
        return True

    async def write(self, *messages: bytes) -> None:
        if self._delivery:
            await self._delivery
        await self._deliver(*messages)

    async def _deliver(self, *messages: bytes) -> None:
        for data in messages:
            await self._receive(bytes(data))

    async def _receive(self, data: bytes) -> None:
        self._world.fingerprint = zlib.crc32(data, self._world.fingerprint)
        if not self.done.is_set():
            self.response = METHODS[self.method].response.FromString(data)
            if self._on_response:
                await self._on_response(self.response)

    async def _serve(self, resolve: Any) -> None:
        method = resolve(self)
        try:
            if isinstance(method, UnaryMethod):
                await self.write(await method.call(self._requests.get_nowait(), self))
            else:
                await method.call(self)
        except RpcError as error:
            self.code = error.code.name
            self._end(error.text, is_unavailable=error.code is StatusCode.UNAVAILABLE or error.text in TRY_AGAIN)
        else:
            self._end("", is_unavailable=False)

    def _end(self, error: str, *, is_unavailable: bool) -> None:
        if not self.done.is_set():
            self.error, self.is_unavailable = error, is_unavailable
            self.ended_s = self._world.loop.time()
            self.done.set()
            del self.process.calls[self]
            if self._world.checks_rules and not self._on_response:
                self._world.judge.check_call(self)


class Client:
    """Calls members of its choice."""

    def __init__(self, world: World, seed: int = 0) -> None:
        self.world, self.rng = world, random.Random(seed)
        self.caller = Caller()
        self.session_id = 0

    async def pause(self, factor: float = 1) -> None:
        await asyncio.sleep(self.rng.expovariate(1 / (factor * self.world.settings.pause_s)))

    async def connect(self) -> MemberProcess:
        def listening() -> list[MemberProcess]:
            return [process for process in self.world.processes() if process.resolve]

        return self.rng.choice(listening() or await until(listening, within_s=math.inf))

    async def start(self, method: str, at: MemberProcess | None = None, on_response: Any = None, **fields: Any) -> Call:
        process = at if at and at.resolve else await self.connect()
        return Call(process, self.caller, method, METHODS[method].request(**fields), on_response)

    async def call(self, method: str, *, patience_s: float | None = None, **fields: Any) -> Call:
        """Make a call, and wait for its end. After `patience_s`, it goes on without its client."""
        call = await self.start(method, **fields)
        await wait_for_end(call, patience_s)
        return call

    async def insist(self, method: str, **fields: Any) -> Call:
        """Repeat a call until a member decides it."""
        while (call := await self.call(method, patience_s=1, **fields)).is_unavailable or not call.done.is_set():
            await self.pause()
        return call


async def wait_for_end(call: Call, patience_s: float | None) -> None:
    try:
        async with asyncio.timeout(patience_s):
            await call.done.wait()
    except TimeoutError:
        return


@functools.cache
def _certificate(user: str) -> bytes:
    key, name = Ed25519PrivateKey.from_private_bytes(bytes(32)), x509.Name.from_rfc4514_string(f"CN={user}")
    time = datetime.datetime(2000, 1, 1, tzinfo=datetime.UTC)
    certificate = x509.CertificateBuilder(name, name, key.public_key(), 1, time, time).sign(key, None)
    return certificate.public_bytes(Encoding.DER)
