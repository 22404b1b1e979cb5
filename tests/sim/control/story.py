"""Runs the stories of the control plane in virtual time. The same seed gives the same run."""

from collections import Counter
from collections.abc import Iterable
from contextlib import nullcontext

from tests.cached_objects import mutation_detector
from tests.control.apiserver.harness import leave_policy, local_store
from tests.large_clusters import paths_of_large_clusters
from tests.sim.control import leaders_story, rollouts_story, servers_story
from tests.sim.store.virtual_loop import run

STORIES = {"servers": servers_story.tell, "leaders": leaders_story.tell, "rollouts": rollouts_story.tell}


def simulate(seed: int, *, chapters: int = 6, stories: Iterable[str] = STORIES) -> Counter[str]:
    """Returns how often each situation was reached. Raises AssertionError if a promise was broken.

    Even seeds take the paths of large clusters.
    """
    reached: Counter[str] = Counter()
    run(_make_first_policy())
    for story in stories:
        try:
            with mutation_detector(), nullcontext() if seed % 2 else paths_of_large_clusters():
                reached.update(run(STORIES[story](seed, chapters)))
        except Exception as error:
            raise AssertionError(f"{story}, seed {seed}, {chapters} chapters: {_first_cause(error)!r}") from error
    return reached


async def _make_first_policy() -> None:
    """The harness makes it once in a process. Within a story, that would change the first run."""
    async with local_store() as store:
        await leave_policy(store)


def _first_cause(error: Exception) -> Exception:
    return _first_cause(error.exceptions[0]) if isinstance(error, ExceptionGroup) else error
