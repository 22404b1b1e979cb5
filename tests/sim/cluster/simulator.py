"""Runs seeds of the cluster's simulation, and shrinks their violations.

The runs are in processes of their own (`forks`). These have a fixed PYTHONHASHSEED, as components iterate over sets of
names.
"""

import os
import subprocess
import sys
from multiprocessing import Pipe
from pathlib import Path

from tests.sim.cluster.orders import Order, Outcome
from tests.sim.shrinking import leave_out, timeline

_ROOT = Path(__file__).parents[3]


class Simulator:
    """Close it after the last run."""

    def __init__(self) -> None:
        self._connection, theirs = Pipe()
        # Without compiled files, each start would take as long as five seeds.
        environment = {**os.environ, "PYTHONHASHSEED": "0", "PYTHONDONTWRITEBYTECODE": ""}
        self._process = subprocess.Popen(
            [sys.executable, "-m", "tests.sim.cluster.forks", str(theirs.fileno())],
            cwd=_ROOT,
            env=environment,
            pass_fds=[theirs.fileno()],
        )
        theirs.close()

    def close(self) -> None:
        self._connection.close()
        self._process.wait()

    def run(self, order: Order) -> Outcome:
        """Raises EOFError if the simulation itself has failed, which prints why."""
        self._connection.send(order)
        return self._connection.recv()

    def shrink(self, order: Order, outcome: Outcome) -> Outcome:
        """Leave out steps of users and faults as long as the same rule is violated."""

        places = tuple(range(outcome.steps)) if order.kept is None else order.kept

        def violates(kept: tuple[int, ...]) -> Outcome | None:
            other = self.run(order._replace(kept=kept))
            return other if other.violation and other.violation.rule == outcome.violation.rule else None

        return leave_out(places, outcome, violates)[1]


def describe(outcome: Outcome, *, is_whole: bool = False) -> str:
    heading = f"of «{outcome.violation.rule}»" if outcome.violation else "violates no rule"
    return "\n".join([heading, f"  theme: {outcome.theme}", *timeline(outcome.story, is_whole=is_whole)])
