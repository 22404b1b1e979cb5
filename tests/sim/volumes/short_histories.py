"""Runs the pure rule of placement through every history of a few steps, on two nodes with three volumes.

Each mount writes a file. What the promises need to know is kept beside the rule's records, in `State.mounts`, and no
event counts. Names, nodes and the two inner paths are interchangeable, so a history uses them in their order.

    python -m tests.sim.volumes.short_histories STEPS
"""

import sys
from collections.abc import Callable, Iterator
from functools import cache, lru_cache, partial
from pathlib import Path
from typing import NamedTuple

from minik8s.node.kubelet.volumes.earlier_placements import EarlierTraces
from minik8s.node.kubelet.volumes.placement_plan import ListAge, PlacementPlan, plan_placement
from minik8s.node.kubelet.volumes.volume_placement import HostPathCopy, MountRequest, PathVolume, VolumeRecord

NODES = ("n0", "n1")
NAMES = ("a", "b", "c")
PATHS = ("/d", "/d/x", "/d/y")
SEVERAL = "several nodes"  # an affinity that matches both nodes
CURRENT = "current"
# The access modes of a volume, of which its claim asks for the first, and its affinity.
KINDS = (("RWO", ""), ("RWO,ROX", ""), ("RWX", ""), ("RWO", SEVERAL))
_UPGRADE_S = 1

Rule = Callable[[MountRequest, EarlierTraces, ListAge], PlacementPlan]


class Volume(NamedTuple):
    name: str
    path: str
    modes: str
    affinity: str
    is_old: bool
    uid: str = "1"
    claim: str = "1"  # "": it is released


class Mount(NamedTuple):
    """A node has had a volume's files in a home."""

    name: str
    path: str
    node: str
    home: str
    is_last: bool  # No other node has mounted the volume from this home since.
    is_per_node: bool
    is_old: bool  # An earlier release has mounted it.
    only_node: str = ""  # Each mount from this home has had an affinity for this one node.


class State(NamedTuple):
    release: str
    volumes: frozenset[Volume] = frozenset()
    records: frozenset[VolumeRecord] = frozenset()
    files: frozenset[tuple[str, str]] = frozenset()  # the home and path of each directory that has a file
    marks: frozenset[tuple[str, str]] = frozenset()  # of release 0.8.0
    mounts: frozenset[Mount] = frozenset()
    # The name, path and home of files that may be those of an old volume, as they were there at its first record.
    doubtful: frozenset[tuple[str, str, str]] = frozenset()
    is_plain: bool = True  # Nothing has moved, was deleted, or was prepared by a pod's own hostPath.


class BrokenPromiseError(AssertionError):
    """Has the promise, and the shortest history that breaks it."""


def search(depth: int, rule: Rule = plan_placement) -> int:
    """Returns how many states it has tried every mount in. Raises BrokenPromiseError."""
    edge = [State(release) for release in (CURRENT, "0.7.0", "0.8.0")]
    origins: dict[State, tuple[State, str] | None] = dict.fromkeys(edge)
    for steps_left in reversed(range(depth)):
        following = []
        for state in edge:
            try:
                steps = [
                    *_mounts(state, rule),
                    *(_changes(state) if steps_left else ()),
                ]  # Only a mount breaks a promise.
            except AssertionError as error:
                raise BrokenPromiseError("\n  ".join([str(error), *_history(state, origins)])) from error
            for text, after in steps if steps_left else ():
                if after not in origins:
                    origins[after] = state, text
                    following.append(after)
        edge = following
    return len(origins)


def _history(state: State, origins: dict[State, tuple[State, str] | None]) -> list[str]:
    origin = origins[state]
    return [*_history(origin[0], origins), origin[1]] if origin else [f"release {state.release}"]


def _changes(state: State) -> Iterator[tuple[str, State]]:
    """Yields the steps other than mounts."""
    yield from _creations(state)
    if state.release != CURRENT:
        if state.mounts:
            yield "upgrade", state._replace(release=CURRENT)
        return
    for node in _nodes(state):
        prepared = state._replace(files=state.files | {(node, "/d/x")}, is_plain=False)
        yield f"write to a pod's own hostPath /d/x on {node}", prepared
    for volume in state.volumes:
        rest = state.volumes - {volume}
        # Nothing says whose the files are that an earlier release has written for a volume which is gone.
        known = frozenset(mount for mount in state.mounts if not (mount.is_old and _is_of(mount, volume)))
        without = state._replace(volumes=rest, mounts=known, is_plain=False)
        yield f"delete {volume.name}", without
        again = volume._replace(uid=_next_uid(volume.name, state), claim="1", is_old=False)
        yield f"delete {volume.name}, and apply it again", without._replace(volumes=rest | {again})
        if volume.claim:
            yield f"release {volume.name}", without._replace(volumes=rest | {volume._replace(claim="")})
        else:
            yield f"bind {volume.name} again", state._replace(volumes=rest | {volume._replace(claim="2")})
        for affinity in () if volume.affinity else (*_nodes(state), SEVERAL):
            changed = state._replace(volumes=rest | {volume._replace(affinity=affinity)})
            if affinity in NODES and any(_is_of(mount, volume) and mount.node != affinity for mount in state.mounts):
                changed = changed._replace(is_plain=False)  # This moves it.
            if state.marks:  # Nothing says that it had none under release 0.8.0.
                changed = changed._replace(mounts=known)
            yield f"give {volume.name} an affinity for {affinity}", changed


def _creations(state: State) -> Iterator[tuple[str, State]]:
    living = {volume.name for volume in state.volumes}
    recorded = {record.name for record in state.records}
    unused = [name for name in NAMES if name not in living | recorded]
    used_paths = {volume.path for volume in state.volumes} | {path for _, path in state.files}
    paths = PATHS if used_paths - {"/d"} else PATHS[:2]
    for name in (*sorted(recorded - living), *unused[:1]):
        for path in paths:
            for modes, affinity in KINDS:
                volume = Volume(name, path, modes, affinity, state.release != CURRENT, _next_uid(name, state))
                yield f"create {volume}", _with_names_in_order(state._replace(volumes=state.volumes | {volume}))


def _with_names_in_order(state: State) -> State:
    """Returns the one state that stands for all which differ only in the names of volumes that were never mounted."""
    used = {record.name for record in state.records} | {mount.name for mount in state.mounts}
    unused = sorted((volume for volume in state.volumes if volume.name not in used), key=lambda volume: volume[1:])
    names = sorted(volume.name for volume in unused)
    renamed = [volume._replace(name=name) for volume, name in zip(unused, names, strict=True)]
    return state._replace(volumes=state.volumes.difference(unused).union(renamed))


def _next_uid(name: str, state: State) -> str:
    return "2" if any(record.uid == f"{name}1" for record in state.records) else "1"


def _nodes(state: State) -> tuple[str, ...]:
    is_first_used = state.files or any(volume.affinity in NODES for volume in state.volumes)
    return NODES if is_first_used else NODES[:1]


def _mounts(state: State, rule: Rule) -> Iterator[tuple[str, State]]:
    for volume in state.volumes:
        for node in _nodes(state):
            if volume.claim and volume.affinity in ("", SEVERAL, node):
                mount = partial(_mount, rule) if state.release == CURRENT else _mount_in_earlier_release
                try:
                    yield f"mount {volume.name} on {node}", mount(state, volume, node)
                except AssertionError as error:
                    raise AssertionError(f"{error}, when {volume.name} is mounted on {node} after:") from error


def _mount(rule: Rule, state: State, volume: Volume, node: str) -> State:
    others = frozenset(other for other in state.volumes if other != volume and _overlap(other.path, volume.path))
    records = frozenset(record for record in state.records if _overlap(str(record.path), volume.path))
    home, records_after, named = _plan(rule, volume, node, others, records, state.files, state.marks)

    own = [mount for mount in state.mounts if _is_of(mount, volume)]
    is_per_node = all(mount.is_per_node for mount in own) and (volume.affinity == SEVERAL)
    only_node = volume.affinity if volume.affinity in NODES else ""
    usable = [mount for mount in own if mount.node == node or not is_per_node]
    usable = [mount for mount in usable if not only_node or mount.only_node in ("", only_node)]
    lost: list[Mount] = []
    if usable:
        _check_volume_stays(state, volume, node, home, usable)
    elif not volume.is_old:  # An earlier release may have mounted it, so it gets what that one would have given.
        assert all(mount.home != home for mount in own), "two nodes share a volume that has files per node"
        lost = _check_first_mount(state, volume, node, home, named)
    else:
        lost = [mount for mount in _left_mounts(state, volume) if (mount.home, mount.path) == (home, volume.path)]

    has_moved = any(mount.node != node for mount in usable)
    is_asked = any(_ask_to_share(volume, other) for other in others)
    may_have_moved = volume.is_old or state.marks  # Release 0.8.0 has not recorded that.
    is_plain = state.is_plain and not (has_moved or is_asked or may_have_moved)
    assert home == node or not is_plain, "3: the volume has other files than in Kubernetes"
    if volume.is_old or any(mount.home == home and not mount.only_node for mount in own):
        only_node = ""
    after = _with_mount(state, Mount(volume.name, volume.path, node, home, True, is_per_node, False, only_node))
    if volume.is_old and all(mount.is_old for mount in own):
        with_files = {place for place, path in state.files if place != home and _is_within(path, volume.path)}
        after = after._replace(doubtful=state.doubtful | {(volume.name, volume.path, place) for place in with_files})
    records = (state.records - records) | records_after
    return after._replace(records=records, mounts=after.mounts.difference(lost), is_plain=is_plain)


def _check_volume_stays(state: State, volume: Volume, node: str, home: str, mounts: list[Mount]) -> None:
    on_node = [mount for mount in mounts if mount.node == node]
    is_recorded = not all(mount.is_old for mount in mounts)
    has_neighbor = any(not _is_of(mount, volume) for mount in state.mounts) or len(state.volumes) > 1
    if on_node and not (on_node[0].is_old and is_recorded):
        assert on_node[0].home == home, "1: the node has other files for the volume than before"
    elif not volume.is_old or (state.is_plain and not has_neighbor and not volume.affinity):
        is_doubtful = (volume.name, volume.path, home) in state.doubtful
        assert is_doubtful or home in {mount.home for mount in mounts}, "1: the volume has other files than before"


def _check_first_mount(state: State, volume: Volume, node: str, home: str, named: frozenset[str]) -> list[Mount]:
    """Returns the mounts of deleted and released volumes that lose their files."""
    living = []
    for other in state.volumes:
        if other != volume and other.claim and _overlap(other.path, volume.path):
            living += [(other, mount) for mount in state.mounts if _is_of(mount, other) and mount.is_last]
    for other, mount in living:
        follows = not mount.is_old and mount.only_node in ("", other.affinity)  # The files go where the volume goes.
        is_leaving = follows and other.affinity in NODES and other.affinity != node
        may_share = (mount.node == node and not is_leaving) or _ask_to_share(volume, other)
        assert mount.home != home or may_share, f"2: it shares with {other.name} unasked"

    with_files = {place for place, path in state.files if _is_within(path, volume.path)}
    left = [mount for mount in _left_mounts(state, volume) if mount.home in with_files]
    assert {mount.name for mount in left if mount.home == home} <= named, "no event names the former volume"
    if left and not (living or volume.affinity or any(other.is_old for other in state.volumes)):
        assert home in {mount.home for mount in left}, "it does not take over the files that were left"
    is_new_home = home not in NODES and all(place != home for place, _ in state.files)
    is_taken = any(mount.home == node for mount in state.mounts) or state.marks or state.doubtful
    assert is_taken or not is_new_home, "it gets a new directory, although no volume lives in that of its node"
    return [mount for mount in _left_mounts(state, volume) if (mount.home, mount.path) == (home, volume.path)]


def _left_mounts(state: State, volume: Volume) -> list[Mount]:
    living = {(other.name, other.path) for other in state.volumes if other.claim}
    return [mount for mount in state.mounts if mount[:2] not in living and _overlap(mount.path, volume.path)]


def _ask_to_share(volume: Volume, other: Volume) -> bool:
    modes = {volume.modes, other.modes}
    return "RWX" in modes and "RWO" not in modes


def _mount_in_earlier_release(state: State, volume: Volume, node: str) -> State:
    home = node
    if state.release == "0.8.0" and not volume.affinity:
        candidates = _marked_homes(state.marks, volume.path) or NODES
        with_files = [place for place in candidates if _copy(place, volume.path, state.files).has_files]
        home = node if node in with_files or not with_files else with_files[0]
        state = state._replace(marks=state.marks | {(place, volume.path) for place in (home, *with_files)})
    is_per_node = state.release == "0.7.0" or bool(volume.affinity)
    after = _with_mount(state, Mount(volume.name, volume.path, node, home, True, is_per_node, is_old=True))
    return after._replace(is_plain=state.is_plain and all(mount.node == node for mount in state.mounts))


def _with_mount(state: State, new: Mount) -> State:
    mounts = {new}
    for mount in state.mounts:
        if mount[:2] != new[:2] or (mount.node != new.node and mount.home != new.home):
            mounts.add(mount)
        elif mount.node != new.node:
            mounts.add(mount._replace(is_last=False))
    return state._replace(mounts=frozenset(mounts), files=state.files | {(new.home, new.path)})


@lru_cache(maxsize=200_000)
def _plan(
    rule: Rule,
    volume: Volume,
    node: str,
    others: frozenset[Volume],
    records: frozenset[VolumeRecord],
    files: frozenset[tuple[str, str]],
    marks: frozenset[tuple[str, str]],
) -> tuple[str, frozenset[VolumeRecord], frozenset[str]]:
    """Asks the product. Returns the home, the records after the mount, and the former volumes that events name."""
    homes = sorted({*NODES, *(home for home, _ in files)})
    request = MountRequest(
        volume=_path_volume(volume),
        node=node,
        copies=[_copy(home, volume.path, files) for home in homes],
        records=sorted(records, key=lambda record: (record.home, record.name, record.path)),
        others=[_path_volume(other) for other in sorted(others)],
    )
    marked_homes = {listed.path: _marked_homes(marks, str(listed.path)) for listed in (request.volume, *request.others)}
    traces = EarlierTraces(recorded_since_s=_UPGRADE_S, marked_homes=marked_homes)
    plan = rule(request, traces, ListAge(earlier_records=records))
    by_file = {(record.home, record.name, record.path): record for record in (*records, *plan.to_write)}
    named = frozenset(record.name for record in plan.placement.taken_over)
    return plan.placement.home, frozenset(by_file.values()).difference(plan.to_remove), named


@cache
def _path_volume(volume: Volume) -> PathVolume:
    return PathVolume(
        name=volume.name,
        uid=volume.name + volume.uid,
        path=Path(volume.path),
        created_s=_UPGRADE_S - 1 if volume.is_old else _UPGRADE_S + 1,
        claim_uid=volume.name + volume.uid + volume.claim,
        is_released=not volume.claim,
        allows_several_nodes=volume.modes != "RWO",
        is_for_one_node=volume.modes != "RWX",
        only_node=volume.affinity if volume.affinity in NODES else "",
        is_per_node=volume.affinity == SEVERAL,
    )


def _copy(home: str, path: str, files: frozenset[tuple[str, str]]) -> HostPathCopy:
    has_files = any(place == home and _is_within(written, path) for place, written in files)
    return HostPathCopy(home=home, has_files=has_files, changed_at_ns=1 if has_files else None)


def _marked_homes(marks: frozenset[tuple[str, str]], path: str) -> list[str]:
    for marked_path in (path, "/d"):
        if homes := [node for node in NODES if (node, marked_path) in marks]:
            return homes
    return []


def _is_of(mount: Mount, volume: Volume) -> bool:
    return mount[:2] == volume[:2]


def _is_within(path: str, outer: str) -> bool:
    return outer in (path, "/d")


def _overlap(path: str, other: str) -> bool:
    return _is_within(path, other) or _is_within(other, path)


if __name__ == "__main__":
    print(f"{search(int(sys.argv[1]))} states keep all promises")
