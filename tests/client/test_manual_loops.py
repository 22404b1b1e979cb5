"""The loops of docs/grpc.md retry a write only if it had no effect, and resume a watch without a gap."""

import itertools
import json
import subprocess
from types import SimpleNamespace

import grpc
import pytest

from minik8s.api.errors import StatusError, service_unavailable
from minik8s.control.apiserver.fairness.max_in_flight import too_many_requests
from minik8s.control.apiserver.storage.write_outcome import WriteOutcome, note_write_sent
from minik8s.wire.minik8s import api_pb2
from tests.client.manual_loops import LOOPS, needs_node

SOURCE = "".join(LOOPS.values())


def served_status(error, *, has_written):
    with pytest.raises(StatusError), WriteOutcome():
        if has_written:
            note_write_sent()
        raise error
    return error.status()


def judge_in_python(statuses):
    names = {"status_of": lambda status: status}
    exec(SOURCE[SOURCE.index("def was_not_executed") : SOURCE.index("def pause")], names)
    return list(map(names["was_not_executed"], statuses))


def judge_in_javascript(statuses):
    program = SOURCE[SOURCE.index("const wasNotExecuted") : SOURCE.index("const pause")]
    program += "const statusOf = (status) => status;"
    program += f"console.log(JSON.stringify({json.dumps(statuses)}.map(wasNotExecuted)));"
    return json.loads(subprocess.check_output(["node", "-e", program]))


@pytest.mark.parametrize(
    "judge", [judge_in_python, pytest.param(judge_in_javascript, marks=[pytest.mark.long, needs_node])]
)
def test_a_request_that_has_written_is_not_taken_as_not_executed(judge):
    statuses = [
        served_status(error, has_written=has_written)
        for has_written in (False, True)
        for error in (too_many_requests(), service_unavailable("no store"))
    ]
    assert [status["code"] for status in statuses] == [429, 503, 429, 504]
    assert judge(statuses) == [True, True, False, False]


CHANGES = [(2, "a"), (2, "b"), (2, "c"), (3, "a"), (4, "b"), (4, "a")]  # revision and uid


def watch_in_python():
    """Returns the uids of the changes, from a server whose streams break after one more event each time."""
    lengths = itertools.count(1)

    def open_stream(requests, **_):
        after = int(next(requests).open.query["resourceVersion"])
        events = [
            api_pb2.WatchEvent(
                type="MODIFIED", revision=revision, object=json.dumps({"metadata": {"uid": uid}}).encode()
            )
            for revision, uid in CHANGES
            if revision > after
        ]
        length = next(lengths)
        assert length < 10
        return events[:length]

    names = vars(api_pb2) | {
        "grpc": grpc,
        "json": json,
        "channel": SimpleNamespace(stream_stream=lambda *_: open_stream),
        "call": lambda *_, **__: {"metadata": {"resourceVersion": "1"}, "items": []},
    }
    exec(SOURCE[SOURCE.index("SERVICE =") : SOURCE.index("files =")], names)
    exec(LOOPS["python"][SOURCE.index("def watch") :], names)
    events = itertools.islice(names["watch"](resource="resourcequotas"), 1, len(CHANGES) + 1)
    return [item["metadata"]["uid"] for _, item in events]


def watch_in_javascript():
    program = f"const changes = {json.dumps(CHANGES)};"
    program += """
        const grpc = { status: {} };
        const whenReady = () => null;
        const call = async () => ({ metadata: { resourceVersion: "1" }, items: [] });
        const toEvent = ([revision, uid]) => (
          { type: "MODIFIED", revision: String(revision), object: JSON.stringify({ metadata: { uid } }) });
        let length = 0;
        function end({ open }) {
          if (++length >= 10) process.exit(1);
          const later = changes.filter(([revision]) => revision > Number(open.query.resourceVersion));
          this.push(...later.slice(0, length).map(toEvent));
        }
        const client = { Watch: () => Object.assign([], { end, cancel() {} }) };
    """
    program += SOURCE[SOURCE.index("const TRANSIENT") : SOURCE.index("const definition")]
    program += SOURCE[SOURCE.index("async function* watch") :]
    program += 'const events = watch({ resource: "resourcequotas" }); await events.next();'
    program += "for (const _ of changes) console.log((await events.next()).value[1].metadata.uid);"
    return subprocess.check_output(["node", "--input-type=module", "-e", program], text=True).split()


@pytest.mark.parametrize(
    "watch", [watch_in_python, pytest.param(watch_in_javascript, marks=[pytest.mark.long, needs_node])]
)
def test_a_watch_that_breaks_within_a_revision_neither_misses_nor_repeats_an_event(watch):
    assert watch() == [uid for _, uid in CHANGES]
