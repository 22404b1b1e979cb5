"""Tries the commands of the catalog, and yields a sentence for each fault."""

import os
import re
import signal
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from functools import partial

from tests.chaos.commands.catalog import READING, REFUSED, Case
from tests.chaos.commands.child import Child
from tests.chaos.commands.home import Home, Start, changes, contents

_ADVICE = re.compile(r"minik8s ((?:down|up|upgrade|snapshot delete)(?: saved| --name \w+| --delete)*)")
_NO_SPACE = re.compile("No space left on device|is full")


def try_refusals(home: Home) -> Iterator[str]:
    for start, lines in REFUSED.items():
        for line in lines:
            home.prepare(start)
            before = contents(home.shop)
            done = Child(line.split()).finish()
            faults = [*_faults_of_any_run(home, done)]
            if done.code == 0:
                faults.append("it was not refused")
            if changed := [name for name in changes(before, contents(home.shop)) if name in before]:
                faults.append(f"it has changed {changed[:3]}")
            yield from (f"{line}, refused: {fault}" for fault in faults)


def try_reading(home: Home) -> Iterator[str]:
    def written() -> dict[str, object]:
        """The components write elsewhere meanwhile."""
        return contents(home.shop / "pki") | contents(home.shop / "cluster.json") | contents(home.kubeconfig)

    home.prepare(Start.RUNNING)
    for missing in ("ca.key", "*"):
        for file in (home.shop / "pki").glob(missing):
            file.unlink()
        for line in READING:
            before = written()
            faults = [*_faults_of_any_run(home, Child([*line.split(), "--name", "shop"]).finish())]
            if changed := changes(before, written()):
                faults.append(f"it has written {changed[:3]}")
            yield from (f"{line}, without pki/{missing}: {fault}" for fault in faults)


class CaseTrials:
    """Runs a command once to learn its steps, and then disturbs it at these, or at a `sample` of so many.

    With `only`, it leaves out the trials whose line of progress lacks that text.
    """

    def __init__(self, home: Home, case: Case, *, is_short: bool, sample: int = 0, only: str = "") -> None:
        self._only = only
        self._home, self._case, self._is_short, self._sample = home, case, is_short, sample
        self._recovered: set[frozenset[str]] = set()
        self._is_repeatable = False
        self.count = self.count_of_all = 0

    @property
    def _words(self) -> list[str]:
        return self._home.words(self._case.line)

    def run(self) -> Iterator[str]:
        home, case = self._home, self._case
        self._prepare(may_keep=False)
        self._recovered.add(home.outline())
        self._is_repeatable = case.is_done(home)
        plain = Child(self._words).finish()
        yield from (f"{case.line}: {fault}" for fault in self._faults_of_success(plain))
        disk = home.backups if "backups" in self._words else home.path
        disturbances = {
            "killed": partial(self._interrupt, lambda: os.kill(os.getpid(), signal.SIGKILL)),
            "Ctrl-C": partial(self._interrupt, lambda: os.kill(os.getpid(), signal.SIGINT)),
            "full disk": partial(self._interrupt, partial(home.fill, disk)),
            "twice": self._run_twice,
        }
        for number, (name, disturb) in enumerate(disturbances.items()):
            # A lock needs no space, and ends with its process.
            steps = [step for step in plain.steps if name in ("Ctrl-C", "twice") or not step.startswith("fcntl.flock")]
            self.count_of_all += len(steps)
            steps = [step for step in steps if self._only in f"{name} at {step}"]
            for step in self._chosen(steps, offset=(number + 0.5) / len(disturbances)):
                self._prepare(may_keep=case.keeps_start)
                self.count += 1
                print(f"{time.strftime('%T')} {name} at {step}", file=sys.stderr, flush=True)
                yield from (f"{case.line}, {name} at {step}: {fault}" for fault in disturb(step))

    def _prepare(self, *, may_keep: bool) -> None:
        home = self._home
        if may_keep and home.is_at_rest():
            home.delete_results(self._case.start)
        else:
            home.prepare(self._case.start)
        for line in self._case.before:
            Child(home.words(line)).finish()

    def _chosen(self, steps: Sequence[str], offset: float) -> Sequence[str]:
        """The short form takes the first steps. Two commands meet best just before one writes its first file.

        A sample takes a step from each stretch of the same length, at `offset`, which is a part of that length.
        """
        if 0 < self._sample < len(steps):
            return [steps[int((number + offset) * len(steps) / self._sample)] for number in range(self._sample)]
        if not self._is_short:
            return steps
        first = next((number for number, step in enumerate(steps) if "tls.py" in step or "store/" in step), 0)
        return steps[first if self._case.short_steps == 1 else 0 :][: self._case.short_steps]

    def _interrupt(self, disturb: Callable[[], None], step: str) -> Iterator[str]:
        home = self._home
        done = Child(self._words, step, disturb).finish()
        is_full = home.free_space()
        yield from _faults_of_any_run(home, done)
        if done.code and is_full and not _NO_SPACE.search(done.output):
            yield f"it does not say that the disk is full: {done.output[-400:]}"
        if done.code is None or home.outline() in self._recovered:
            return
        self._recovered.add(home.outline())
        again = Child(self._words).finish()
        if again.code and not self._is_repeatable and self._case.is_done(home):
            return
        if again.code and (advice := _ADVICE.search(again.output)):
            yield from _faults_of_any_run(home, Child(advice[1].split()).finish())
            again = Child(self._words).finish()
        yield from (f"afterwards, {fault}" for fault in self._faults_of_success(again))

    def _run_twice(self, step: str) -> Iterator[str]:
        first = Child(self._words, step)
        first.wait_until_it_stands()
        second = Child(self._words)
        second.wait_until_it_stands()
        first.resume()
        winner, loser = sorted((first.finish(), second.finish()), key=lambda done: done.code != 0)
        yield from _faults_of_any_run(self._home, loser)
        yield from self._faults_of_success(winner)

    def _faults_of_success(self, done: Child) -> Iterator[str]:
        yield from _faults_of_any_run(self._home, done)
        if done.code:
            yield f"it fails: {done.output[-400:]}"
        elif not self._case.is_done(self._home):
            yield f"it succeeds, but its result is not there: {done.output[-200:]}"


def _faults_of_any_run(home: Home, done: Child) -> Iterator[str]:
    if done.code is None:
        yield f"it hangs: {done.output[-200:]}"
    if "Traceback" in done.output:
        yield f"it prints a traceback: {done.output[-600:]}"
    if harmed := home.harm():
        yield f"it has harmed {harmed[:3]}"
