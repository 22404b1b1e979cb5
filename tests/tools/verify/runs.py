"""Builds the records of a run step by step, with the model of etcd as the store."""

from msgspec.structs import replace

from minik8s.tools.verify.etcd_model import ModelState, execute_request
from minik8s.tools.verify.history import CallResponse, Compare, Event, Operation, Put, Txn
from minik8s.tools.verify.run_format import (
    FORMAT,
    FollowedSpan,
    ProgramCall,
    RunEnd,
    RunRecord,
    RunStart,
    StoreChanges,
    StoreSnapshot,
    WatchDelivery,
    WatchEnd,
    WatchStart,
)
from minik8s.tools.verify.run_report import RunReport, judge_run

EVERYTHING = ("\0", "\0")
FAST_S = 0.001
SLOW_S = 1.0


class Run:
    """A store that has applied `earlier`, and a program's records. Each step takes a moment."""

    def __init__(self, *earlier: Operation) -> None:
        self.state = ModelState(leases=frozenset([7]))
        self.now_s = 1000.0
        self.events: list[Event] = []
        self.records: list[RunRecord] = []
        for request in earlier:
            self.apply(request)
        self._first = self.state.revision
        self.events = []
        self.records = [
            RunStart(FORMAT, self._first, only_writer=False),
            StoreSnapshot(*EVERYTHING, self._first, self.state.keys),
        ]

    def apply(self, request: Operation) -> CallResponse:
        """Let the store execute a request, which another writer or an attempt of the program has sent."""
        self.now_s += FAST_S
        self.state, answer, events = execute_request(self.state, request)
        self.events += events
        return answer

    def wait(self, duration_s: float) -> None:
        """Let time pass, in which the recorder learns the store's revision."""
        self.records.append(StoreChanges(self.now_s, self.state.revision))
        self.now_s += duration_s

    def call(self, request: Operation, *, attempts: int = 1, **fields) -> None:
        """Record a call that the store has executed `attempts` times. By default, it gets the last answer."""
        begin_s = self.now_s = self.now_s + FAST_S
        answer = CallResponse()
        for _ in range(attempts):
            answer = self.apply(request)
        outcome = fields.pop("outcome", "ok")
        self.now_s += fields.pop("takes_s", FAST_S if attempts == 1 and outcome == "ok" else SLOW_S)
        answer = fields.pop("answer", answer if outcome == "ok" else CallResponse())
        self.records.append(ProgramCall(begin_s, self.now_s, request, outcome, answer, **fields))

    def overlap(self, count: int) -> None:
        """Let the last calls all be open from the begin of the first one to the end of the last one."""
        calls = self.records[-count:]
        self.records[-count:] = [replace(call, begin_s=calls[0].begin_s, end_s=calls[-1].end_s) for call in calls]

    def swap(self, key: str, value: str) -> Txn:
        """Return a put under the condition that the key stays as it is now."""
        kv = self.state.get(key)
        return Txn((Compare(key, "mod", kv.mod_revision if kv else 0),), (Put(key, value),))

    def watch(self, key: str, end: str = "", **fields) -> None:
        self.records.append(WatchStart(1, self.now_s, key, end, **fields))

    def deliver(self, *revisions: int) -> None:
        for revision in revisions:
            self.now_s += FAST_S
            events = tuple(event for event in self.events if event.kv.mod_revision == revision)
            self.records.append(WatchDelivery(1, self.now_s, events))

    def end_watch(self, reason) -> None:
        self.records.append(WatchEnd(1, self.now_s, reason))

    def finished(self, *, covered_from: int = 0) -> list[RunRecord]:
        revision = self.state.revision
        return [
            *self.records,
            RunEnd(self.now_s, revision),
            StoreChanges(self.now_s, revision, tuple(self.events)),
            StoreSnapshot(*EVERYTHING, revision, self.state.keys),
            FollowedSpan(*EVERYTHING, covered_from or self._first, revision),
        ]

    def judge(self, **start_fields) -> RunReport:
        start, *records = self.finished()
        return judge_run([replace(start, **start_fields), *records])

    def mistakes(self, **start_fields) -> list[str]:
        """Return the kind and the culprit of each mistake, of a run that can be judged."""
        report = self.judge(**start_fields)
        assert not report.unjudged
        return [f"{mistake.culprit}: {mistake.kind}" for mistake in report.mistakes]
