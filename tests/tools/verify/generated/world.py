"""The store's state machine behind a network that loses and delays messages, with threads in virtual time.

Requests and answers are the documents of docs/reference/verify.md. Only the test of this folder imports `verify`.
"""

import heapq
import itertools
import random
from collections.abc import Generator
from dataclasses import dataclass, field

from minik8s.store.errors import EtcdError
from minik8s.store.state import commands
from minik8s.store.state.state_machine import StoreStateMachine
from minik8s.wire.etcd import rpc_pb2
from tests.store.state.operations import execute_range

Steps = Generator[float, None, object]
"""A thread, or a part of one. It yields the seconds for which it waits."""

LEASE = 7
_TARGETS = {"version": "version", "create": "create_revision", "mod": "mod_revision", "value": "value"}


class NoResponse(Exception):
    """The request may be applied, or not."""


class Refused(Exception):
    """The request is not applied."""


@dataclass(eq=False)
class Deed:
    """The truth about one call."""

    source: str
    line: dict = field(default_factory=dict)
    revisions: list[int] = field(default_factory=list)
    """The revisions that its attempts have made."""
    outcomes: list[bool | None] = field(default_factory=list)
    """Whether the conditions held, for each of these revisions."""
    is_applied_late: bool = False
    answered_revision: int = 0
    """The revision that the attempt has made whose response arrived last."""
    lie: str = ""
    """What is false in its answer."""


class World:
    def __init__(self, rng: random.Random, *, fault_rate: float, latency_s: float) -> None:
        self.rng = rng
        self.now_s = 1000.0
        self.changes: dict[int, list] = {}
        """The events of each revision."""
        self._fault_rate = fault_rate
        self._latency_s = latency_s
        self._machine = StoreStateMachine()
        self._threads: list[tuple[float, int, Steps]] = []
        self._order = itertools.count()
        self._grant()

    @property
    def revision(self) -> int:
        return self._machine.space.mvcc.revision

    def start(self, thread: Steps, delay_s: float = 0.0) -> None:
        heapq.heappush(self._threads, (self.now_s + delay_s, next(self._order), thread))

    def run(self) -> None:
        while self._threads:
            self.now_s, _, thread = heapq.heappop(self._threads)
            if (wait_s := next(thread, None)) is not None:
                self.start(thread, wait_s)

    def send(self, request: dict, deed: Deed, *, is_reliable: bool = False) -> Steps:
        """Make one attempt. A reliable one stands for retries with a write id."""
        rng = self.rng
        fate = rng.choice(["refused", "lost", "unanswered", "unanswered", "delayed"])
        if rng.random() >= self._fault_rate:
            fate = ""
        timeout_s = rng.choice([0.004, 1.0, 1.0])  # A connection that breaks fails a call at once.
        yield rng.uniform(0.1, 1) * self._latency_s
        if fate == "refused" and not is_reliable:
            raise Refused
        if fate == "delayed" and not is_reliable:
            self.start(self._apply_later(request, deed), rng.uniform(0, 2))
        before = self.revision
        answer = self.apply(request, deed) if is_reliable or fate in ("", "unanswered") else None
        made = self.revision if self.revision > before else 0
        yield timeout_s if fate else rng.uniform(0.1, 1) * self._latency_s
        if fate and not is_reliable:
            raise NoResponse
        deed.answered_revision = made
        return answer

    def apply(self, request: dict, deed: Deed | None = None) -> dict:
        """Let the store execute a request at once, and return the answer."""
        before = self.revision
        message = _message(request)
        if request["type"] == "range":
            body = execute_range(self._machine.space.mvcc, message)
            return {"revision": before, "results": [_result(rpc_pb2.RangeResponse.FromString(body))]}
        kind, response_type = {
            "put": (commands.PUT, rpc_pb2.PutResponse),
            "delete": (commands.DELETE_RANGE, rpc_pb2.DeleteRangeResponse),
            "txn": (commands.TXN, rpc_pb2.TxnResponse),
        }[request["type"]]
        result = _result(response_type.FromString(self._commit(kind + message.SerializeToString())))
        if deed and self.revision > before:
            deed.revisions.append(self.revision)
            deed.is_applied_late = "end_s" in deed.line
            deed.outcomes.append(result.get("succeeded"))
        if request["type"] == "txn":
            return {"revision": self.revision, "results": result["results"], "succeeded": result["succeeded"]}
        return {"revision": self.revision, "results": [result]}

    def read(self, key: str, end: str = "", revision: int = 0) -> list[list]:
        return self.apply({"type": "range", "key": key, "end": end, "revision": revision})["results"][0]["kvs"]

    def expire_lease(self) -> None:
        self._commit(commands.LEASE_REVOKE + rpc_pb2.LeaseRevokeRequest(ID=LEASE).SerializeToString())
        self._grant()

    def _grant(self) -> None:
        self._commit(commands.LEASE_GRANT + rpc_pb2.LeaseGrantRequest(ID=LEASE, TTL=60).SerializeToString())

    def _commit(self, command: bytes) -> bytes:
        before = self.revision
        result = self._machine.apply(command)
        assert not isinstance(result, EtcdError), result
        if self.revision > before:
            self.changes[self.revision] = [
                ["put", _pair(rpc_pb2.RangeResponse.FromString(version.framed).kvs[0])]
                if version.version
                else ["delete", [version.key.decode(), "", 0, self.revision]]
                for version in self._machine.space.mvcc.changes_at(self.revision)
            ]
        return result.body

    def _apply_later(self, request: dict, deed: Deed) -> Steps:
        self.apply(request, deed)
        yield from ()


def _message(request: dict):
    if request["type"] == "txn":
        branches = {name: list(map(_operation, request.get(name, ()))) for name in ("success", "failure")}
        return rpc_pb2.TxnRequest(compare=list(map(_compare, request.get("compare", ()))), **branches)
    key = request["key"].encode()
    if request["type"] == "put":
        return rpc_pb2.PutRequest(key=key, value=request["value"].encode(), lease=request.get("lease", 0))
    end = request.get("end", "").encode()
    if request["type"] == "delete":
        return rpc_pb2.DeleteRangeRequest(key=key, range_end=end)
    return rpc_pb2.RangeRequest(
        key=key, range_end=end, revision=request.get("revision", 0), limit=request.get("limit", 0)
    )


def _operation(request: dict) -> rpc_pb2.RequestOp:
    name = "delete_range" if request["type"] == "delete" else request["type"]
    return rpc_pb2.RequestOp(**{f"request_{name}": _message(request)})


def _compare(compare: dict) -> rpc_pb2.Compare:
    target = compare["target"]
    operand = {_TARGETS[target]: compare["value"].encode() if target == "value" else compare["value"]}
    result = compare.get("result", "equal").upper()
    return rpc_pb2.Compare(key=compare["key"].encode(), target=target.upper(), result=result, **operand)


def _result(response) -> dict:
    if isinstance(response, rpc_pb2.RangeResponse):
        return {"type": "ranged", "kvs": list(map(_pair, response.kvs)), "omitted": response.count - len(response.kvs)}
    if isinstance(response, rpc_pb2.DeleteRangeResponse):
        return {"type": "deleted", "count": response.deleted}
    if isinstance(response, rpc_pb2.PutResponse):
        return {"type": "written"}
    results = [_result(getattr(part, part.WhichOneof("response"))) for part in response.responses]
    return {"type": "nested", "succeeded": response.succeeded, "results": results}


def _pair(kv) -> list:
    return [kv.key.decode(), kv.value.decode(), kv.create_revision, kv.mod_revision, kv.version, kv.lease]
