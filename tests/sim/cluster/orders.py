"""What a simulator and its processes tell each other. It needs no import of the cluster's code."""

from typing import NamedTuple

from tests.sim.store.processes import Violation


class Order(NamedTuple):
    """Asks for the run of a seed."""

    seed: int
    theme: str | None = None  # None: the seed decides
    kept: tuple[int, ...] | None = None  # the places of those steps of its plan that are taken; None: all
    shows_logs: bool = False


class Outcome(NamedTuple):
    """The result of one run."""

    theme: str
    steps: int  # of its plan, without those that were due after its end
    violation: Violation | None
    story: list[tuple[float, str]]  # the steps, the faults, and the writes of the objects in the violation
    reached: list[str]
    fingerprint: int
    cpu_s: float = 0.0
