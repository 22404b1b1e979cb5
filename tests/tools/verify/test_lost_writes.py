"""A lost write among repeated values is one mistake, and shifts no other call.

python -m tests.tools.verify.test_lost_writes 0 5000   compares the reported and the true counts for these seeds
"""

import random
import sys
from collections import Counter

import pytest

from minik8s.tools.verify.history import CallResponse, Delete, Put
from minik8s.tools.verify.mistakes import MistakeKind
from tests.tools.verify.runs import Run

STATES = ("fetching", "building", "idle")


def run_with(attempts: dict[int, int], *, states: tuple[str | None, ...] = STATES, keys: str = "ab") -> Run:
    """Return a run of 120 writes that state no revision. `attempts` has those that are not applied once, by number."""
    run = Run()
    for number in range(120):
        key, state = keys[number % len(keys)], states[number // len(keys) % len(states)]
        request = Put(key, state) if state else Delete(key)
        run.call(request, attempts=attempts.get(number, 1), answer=CallResponse(), source=str(number))
    return run


def accused(run: Run, *, only_writer: bool = True) -> dict[int, MistakeKind]:
    return {int(mistake.call.source): mistake.kind for mistake in run.judge(only_writer=only_writer).mistakes}


@pytest.mark.parametrize("only_writer", [False, True])
@pytest.mark.parametrize("states", [STATES, ("up", "down"), ("a", "b", None)], ids=str)
@pytest.mark.parametrize("lost", [[18], [9, 40, 77], [118]], ids=str)
def test_only_the_lost_writes_are_accused(lost, states, only_writer):
    run = run_with(dict.fromkeys(lost, 0), states=states)
    assert accused(run, only_writer=only_writer) == dict.fromkeys(lost, MistakeKind.MISSING)


@pytest.mark.parametrize("lost, doubled", [(60, 18), (18, 63)])
def test_lost_and_doubled_writes_do_not_cancel_each_other(lost, doubled):
    run = run_with({lost: 0, doubled: 2})
    assert accused(run) == {lost: MistakeKind.MISSING, doubled: MistakeKind.APPLIED_TWICE}


def test_lost_write_and_a_later_repetition_of_its_value_are_one_late_write():
    (mistake,) = run_with({18: 0, 60: 2}).judge(only_writer=True).mistakes
    assert "(18) was acknowledged before it was applied" in mistake.text


def test_applied_writes_with_an_unknown_outcome_do_not_shift_the_blame_for_a_lost_one():
    run = Run()
    for number in range(120):
        request = Put("ab"[number % 2], STATES[number // 2 % len(STATES)])
        outcome = "unknown" if number in (18, 19) else "ok"
        run.call(request, attempts=0 if number == 60 else 1, outcome=outcome, answer=CallResponse(), source=str(number))
    assert accused(run) == {60: MistakeKind.MISSING}


if __name__ == "__main__":
    counts: Counter[str] = Counter()
    for seed in range(*map(int, sys.argv[1:])):
        rng = random.Random(seed)
        habit, choices = rng.choice([("loses", [0]), ("doubles", [2]), ("loses and doubles", [0, 2])])
        attempts = {number: rng.choice(choices) for number in rng.sample(range(120), rng.randint(0, 6))}
        run = run_with(
            attempts, states=rng.choice([STATES, STATES[:2], (*STATES, "done")]), keys=rng.choice(["a", "ab"])
        )
        difference = len(run.judge(only_writer=True).mistakes) - len(attempts)
        counts[f"{habit if attempts else 'correct'}: {difference:+} reported mistakes"] += 1
    print(*(f"{count:6} {name}" for name, count in sorted(counts.items())), sep="\n")
