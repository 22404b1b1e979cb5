"""The command says by its exit code whether a history is one of a store."""

import json

import msgspec
import pytest
from click.testing import CliRunner

from minik8s.cli.verify import command
from minik8s.tools.verify.history import CallResponse, KeyValue, Put, PutResult, Range, encode_line
from tests.tools.verify.histories import A1, call, history, ranged, skip, spoiled


def test_exit_code_reports_the_verdict(tmp_path):
    good, bad, other = tmp_path / "good", tmp_path / "bad", tmp_path / "other"
    good.write_bytes(b"".join(encode_line(record) for record in history(1)))
    bad.write_bytes(b"".join(encode_line(record) for record in spoiled(history(1), skip)))
    other.write_text("hello\n")
    runner = CliRunner()
    assert "linearizable: yes" in (found := runner.invoke(command, [str(good)])).output and found.exit_code == 0
    assert "skipped" in (found := runner.invoke(command, [str(bad)])).output and found.exit_code == 1
    assert '"violations": 1' in runner.invoke(command, [str(bad), "--json"]).output
    assert runner.invoke(command, [str(other)]).exit_code == 2


@pytest.mark.parametrize(
    "records",
    [
        [],
        [call(Put("a", "1"), CallResponse(90, (PutResult(),)), 0, 1)],
        [call(Put("a", "1"), CallResponse(2, (PutResult(),)), 0, 1), call(Range("a"), ranged(4, A1), 2, 3)],
    ],
    ids=["empty", "earlier data", "another writer"],
)
def test_history_that_lacks_writes_of_its_store_is_not_judged(records):
    result = CliRunner().invoke(command, ["-"], input=b"".join(map(encode_line, records)))
    assert (result.exit_code, result.output.splitlines()[-1]) == (3, "verdict: cannot be judged")


def test_stale_read_in_a_complete_history_is_blamed_on_the_store():
    records = [call(Put("a", "1"), CallResponse(2, (PutResult(),)), 0, 1), call(Range("a"), ranged(1), 2, 3)]
    result = CliRunner().invoke(command, ["-"], input=b"".join(map(encode_line, records)))
    assert (result.exit_code, result.output.splitlines()[-1]) == (1, "verdict: the store is wrong")


@pytest.mark.parametrize(
    "line, reason",
    [
        ('{"type": "events", "id": 4, "at_s": 1}', "no earlier line starts a watch"),
        ('{"type": "watch", "id": 4, "at_s": 1, "key": "語"}', "Latin-1"),
        (
            '{"type": "call", "begin_s": 1, "end_s": 2, "request": {"type": "range", "key": "a"}, "outcome": "unknown",'
            ' "earlier": [{"type": "put", "key": "語", "value": "1"}]}',
            "Latin-1",
        ),
        ('{"type": "end", "at_s": 1, "revison": 2}', "unknown field `revison`"),
        ('{"type": "run", "format": 1, "revision": 5}', "a second run"),
    ],
)
def test_wrong_line_of_a_run_is_refused_with_its_number(line, reason):
    start = '{"type": "run", "format": 1, "revision": 1, "has_account": true}'
    result = CliRunner().invoke(command, ["-"], input=f"{start}\n{line}\n")
    assert result.exit_code == 2 and "line 2: " in result.output and reason in result.output


@pytest.mark.parametrize("revision", [0, 2**64])
def test_run_must_begin_at_a_revision_that_a_store_can_have(revision):
    start = f'{{"type": "run", "format": 1, "revision": {revision}, "has_account": true}}\n'
    result = CliRunner().invoke(command, ["-"], input=start)
    assert result.exit_code == 2 and "$.revision" in result.output


@pytest.mark.parametrize("is_refused", [True, False])
def test_read_that_shows_a_refused_or_repeated_put_is_a_violation(is_refused):
    second = call(Put("a", "2"), CallResponse(4, (PutResult(),)), 2, 5)
    if is_refused:
        second = msgspec.structs.replace(second, answer=None, refused="etcdserver: too many requests")
    read = call(Range("a"), ranged(3, KeyValue("a", "2", 2, 3, 2)), 3, 4)
    records = [call(Put("a", "1"), CallResponse(2, (PutResult(),)), 0, 1), read, second]
    result = CliRunner().invoke(command, ["-", "--json"], input=b"".join(map(encode_line, records)))
    report = json.loads(result.stdout)
    assert (result.exit_code, report["violations"], report["linearizable"]) == (1, 1, False)


def test_history_that_reads_values_of_an_earlier_run_exits_with_3_and_counts_the_violation():
    read = call(Range("a"), ranged(90, A1), 0, 2)
    records = [read, call(Put("a", "1"), CallResponse(91, (PutResult(),)), 1, 3)]
    result = CliRunner().invoke(command, ["-", "--json"], input=b"".join(map(encode_line, records)))
    assert (result.exit_code, json.loads(result.stdout)["violations"]) == (3, 1)


def test_put_that_begins_after_a_read_is_not_taken_for_the_author_of_its_value():
    refused = msgspec.structs.replace(call(Put("a", "1"), None, 2, 3), refused="etcdserver: too many requests")
    records = [call(Range("a"), ranged(2, A1), 0, 1), refused]
    assert CliRunner().invoke(command, ["-"], input=b"".join(map(encode_line, records))).exit_code == 3


RUN = """{"type": "run", "format": 1, "revision": 1, "has_account": true}
{"type": "call", "begin_s": 1, "end_s": 2, "request": {"type": "put", "key": "a", "value": "é"}, "outcome": "ok"}
{"type": "changes", "at_s": 3, "revision": 2, "events": [["put", ["a", "é", 2, 2, 1, 0]]]}
{"type": "followed", "key": "a", "end": "", "first": 1, "last": 2}
{"type": "end", "at_s": 3, "revision": 2}
"""


@pytest.mark.parametrize(
    "content",
    [
        RUN.encode("utf-8-sig"),
        RUN.replace("\n", "\r\n").encode("utf-16"),
        ("\ufeff" + RUN).encode("utf-16-be"),
        RUN.replace('"format": 1', '"format": "1"').encode(),
        RUN.replace('"format": 1', '"format": 1.0').encode(),
    ],
    ids=["byte order mark", "PowerShell", "big-endian", "format as a string", "format as a float"],
)
def test_file_is_read_as_people_save_it(content):
    result = CliRunner().invoke(command, ["-"], input=content)
    assert result.exit_code == 0, result.output


@pytest.mark.parametrize(
    "content, reason",
    [
        (RUN.split("\n", 1)[1], 'must have the type "run"'),
        ('{"type": "watch", "id": 1, "at_s": 1, "key": "a"}\n' + RUN, 'must have the type "run"'),
        (RUN.replace('"format": 1', '"format": "one"'), "format must be a number"),
        (RUN.replace('"format": 1', '"format": "4"'), "it has format 4"),
        (RUN.replace('"outcome"', '"earlier": ' + '[{"type": "txn", "success": ' * 30_000 + '"outcome"'), "too deeply"),
    ],
    ids=["no first line", "first line later", "no number", "newer format", "deep transactions"],
)
def test_unreadable_file_is_refused_with_the_cause(content, reason):
    result = CliRunner().invoke(command, ["-"], input=content)
    assert result.exit_code == 2 and reason in result.output


def test_report_of_a_run_is_on_standard_output_unless_that_has_the_json():
    text, as_json = (CliRunner().invoke(command, ["-", *flags], input=f"\n{RUN}") for flags in ([], ["--json"]))
    assert text.stdout.startswith("calls: 1 ") and text.stdout.endswith("verdict: no mistake found\n")
    assert (as_json.stderr, json.loads(as_json.stdout)["verdict"]) == (text.stdout, "no mistake found")


@pytest.mark.parametrize(
    "revision, verdict, is_linearizable", [(2, "no mistake found", True), (90, "cannot be judged", None)]
)
def test_json_of_a_complete_history_claims_only_what_was_judged(revision, verdict, is_linearizable):
    line = encode_line(call(Put("a", "1"), CallResponse(revision, (PutResult(),)), 0, 1))
    report = json.loads(CliRunner().invoke(command, ["-", "--json"], input=line).stdout)
    assert (report["verdict"], report["linearizable"]) == (verdict, is_linearizable)


def test_file_that_cannot_be_decoded_is_no_verdict():
    assert CliRunner().invoke(command, ["-"], input=RUN.encode("utf-16")[:-1]).exit_code == 2
