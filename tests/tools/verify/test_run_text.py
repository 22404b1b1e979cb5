"""The last line of a report says who is wrong, and a mistake comes with the faults of its time."""

import pytest

from minik8s.tools.verify.mistakes import Mistake, MistakeKind
from minik8s.tools.verify.run_format import RecordedFault
from minik8s.tools.verify.run_report import RunReport
from minik8s.tools.verify.run_text import describe_run, faults_during

OF_PROGRAM = Mistake(MistakeKind.STALE_READ, "program", "example", 10, 20)
OF_STORE = OF_PROGRAM._replace(culprit="store")


@pytest.mark.parametrize(
    ("mistakes", "unjudged", "verdict"),
    [
        ([], [], "no mistake found"),
        ([], ["a hole"], "cannot be judged"),
        ([OF_PROGRAM], ["a hole"], "the program is wrong"),
        ([OF_STORE], [], "the store is wrong"),
        ([OF_STORE, OF_PROGRAM], [], "the program and the store are wrong"),
    ],
)
def test_verdict_and_advice_name_the_program_the_store_or_both(mistakes, unjudged, verdict):
    report = RunReport(mistakes=mistakes, unjudged=unjudged)
    text = " ".join(describe_run(report).split())
    assert text.endswith(f"verdict: {verdict}") and report.has_passed == (verdict == "no mistake found")
    assert ("not judged: a hole" in text) == bool(unjudged)
    assert ("bug of the store" in text, "from a cache" in text) == (OF_STORE in mistakes, OF_PROGRAM in mistakes)


@pytest.mark.parametrize(("count", "rest"), [(3, []), (5, ["  and 2 more"])])
def test_further_mistakes_of_a_kind_are_counted(count, rest):
    lines = describe_run(RunReport(mistakes=[OF_PROGRAM] * count, notes=["one of ten"] * 10)).splitlines()
    assert (lines.count("  example"), [line for line in lines if line.endswith(" more")]) == (3, rest)


@pytest.mark.parametrize(
    ("times_s", "named"),
    [
        ([(1, 9), (2, 10), (22, None)], [1]),
        ([(1, None), (2, 15), (20, 30)], [1, 2]),
        ([(15, 16), (20.5, None)], [0]),
        ([(1, 2), (20.5, None), (22, None)], [1]),
    ],
    ids=["lasting", "the last two", "rather an earlier one", "recorded a moment late"],
)
def test_faults_of_a_mistake_are_those_that_lasted_during_it(times_s, named):
    faults = [RecordedFault(*span_s, str(number)) for number, span_s in enumerate(times_s)]
    assert faults_during(OF_PROGRAM, faults) == list(map(str, named))
