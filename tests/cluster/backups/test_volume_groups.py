"""Volumes are copied together only if a pod or a StatefulSet needs them from one instant."""

from pathlib import Path, PurePosixPath

import pytest

from minik8s.cluster.backups.volume_groups import MountingContainer, group_volumes


def user(name: str, volumes: str, *, owner: str = "", can_write: bool = True) -> MountingContainer:
    return MountingContainer(name, Path(name), owner or name, frozenset(map(PurePosixPath, volumes)), can_write)


@pytest.mark.parametrize(
    ("users", "groups"),
    [
        pytest.param([user("p", "a"), user("q", "b")], {"a": "p", "b": "q"}, id="apart"),
        pytest.param([user("p", "a"), user("q", "c"), user("r", "ac")], {"ac": "pqr"}, id="joined by a third pod"),
        pytest.param([user("p", "a", owner="x"), user("q", "b", owner="x")], {"ab": "pq"}, id="one owner"),
        pytest.param([user("p", "a"), user("q", "b"), user("r", "ab", can_write=False)], {"ab": "pq"}, id="reader"),
        pytest.param([user("p", "a", can_write=False), user("q", "", can_write=False)], {}, id="no writer"),
    ],
)
def test_each_group_has_the_writers_of_its_volumes(users, groups):
    assert groups == {
        "".join(sorted(map(str, group.volumes))): "".join(sorted(writer.pod for writer in group.writers))
        for group in group_volumes(users)
    }
