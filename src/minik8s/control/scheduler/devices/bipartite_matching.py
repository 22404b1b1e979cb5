"""Whether several choosers can each get an option that no other has. Pure.

This is the matching problem of a bipartite graph. The search for devices uses it to end early.
"""

from collections.abc import Hashable, Iterable


def has_complete_matching(options: Iterable[Iterable[Hashable]]) -> bool:
    """Whether each chooser can have one of its options for itself. `options` has one entry for each chooser."""
    shared: dict[frozenset[Hashable], frozenset[Hashable]] = {}  # equal sets as one object
    sets = [shared.setdefault(each, each) for each in map(frozenset, options)]
    owners: dict[Hashable, int] = {}
    return all(_try_augment_matching(chooser, sets, owners) for chooser in range(len(sets)))


def _try_augment_matching(chooser: int, sets: list[frozenset[Hashable]], owners: dict[Hashable, int]) -> bool:
    """Gives an option to one more chooser. Others may have to change theirs."""
    reached: dict[Hashable, tuple[int, Hashable]] = {}  # option → who would take it, and what that one would give up
    expanded = set()
    waiting: list[tuple[int, Hashable]] = [(chooser, None)]
    for each, current in waiting:  # grows
        if id(sets[each]) in expanded:
            continue
        expanded.add(id(sets[each]))
        for option in sets[each]:
            if option in reached:
                continue
            reached[option] = each, current
            if option in owners:
                waiting.append((owners[option], option))
                continue
            while option is not None:
                owners[option], option = reached[option]
            return True
    return False
