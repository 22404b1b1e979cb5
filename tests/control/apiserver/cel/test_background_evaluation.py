"""A long evaluation does not keep others waiting, and costs and ends as if it had been a short one."""

import asyncio
import threading

import pytest

from minik8s.control.apiserver import cel
from minik8s.control.apiserver.cel import DYN, CelError, CostBudget, CostExceeded
from minik8s.control.apiserver.cel.background_evaluation import evaluate_in_thread_if_slow
from tests.control.apiserver.harness import scenario

SUM = cel.compile("lists.range(n).all(x, lists.range(n).all(y, x + y >= 0))", {"n": DYN})


def evaluation(n, budget):
    return lambda: SUM.evaluate({"n": n}, budget.sub_budget())


@scenario
async def test_event_loop_continues_during_a_long_evaluation():
    turns = 0
    budget = CostBudget()
    evaluating = asyncio.ensure_future(evaluate_in_thread_if_slow(budget, evaluation(300, budget)))
    while not evaluating.done():
        await asyncio.sleep(0)
        turns += 1
    assert evaluating.result() is True
    assert turns > 5


@pytest.mark.parametrize("n", [3, 300], ids=["short", "long"])
@scenario
async def test_background_evaluation_is_charged_its_actual_cost(n):
    alone, budget = CostBudget(), CostBudget()
    evaluation(n, alone)()
    assert await evaluate_in_thread_if_slow(budget, evaluation(n, budget)) is True
    assert budget.left == alone.left


@scenario
async def test_exhausted_budget_is_reported():
    for steps in (100, 50_000):
        budget = CostBudget(steps)
        with pytest.raises(CostExceeded):
            await evaluate_in_thread_if_slow(budget, evaluation(500, budget))


@scenario
async def test_division_by_zero_is_reported_without_a_background_evaluation():
    budget = CostBudget()
    with pytest.raises(CelError, match="division by zero"):
        await evaluate_in_thread_if_slow(budget, lambda: cel.compile("1 / 0").evaluate({}, budget.sub_budget()))
    assert 0 < CostBudget().left - budget.left < 10


@scenario
async def test_a_charge_that_takes_no_time_counts_but_needs_no_thread():
    budget = CostBudget()
    threads = []

    def check_authorization():
        threads.append(threading.current_thread())
        budget.sub_budget().charge(350_000)

    for left in (650_000, 300_000):
        await evaluate_in_thread_if_slow(budget, check_authorization)
        assert budget.left == left
    assert threads == [threading.current_thread()] * 2
    with pytest.raises(CostExceeded):
        await evaluate_in_thread_if_slow(budget, check_authorization)
