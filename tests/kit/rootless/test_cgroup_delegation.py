"""A folder stands for the tree of cgroups: what is delegated to a user, and how his cluster divides it."""

import os
from collections.abc import Sequence
from pathlib import Path

import pytest

from minik8s.kit.rootless import cgroup_delegation

SCOPE = "user.slice/user-1000.slice/user@1000.service/app.slice/run-r1.scope"


def scope(root: Path, members: Sequence[int]) -> Path:
    """As `systemd-run --user --scope -p Delegate=yes` makes one."""
    place = root / SCOPE
    place.mkdir(parents=True)
    (root / "cgroup.controllers").write_text("cpuset cpu io memory pids\n")
    (place / "cgroup.controllers").write_text("memory pids\n")
    (place / "cgroup.subtree_control").write_text("")
    (place / "cgroup.procs").write_text("".join(f"{pid}\n" for pid in members))
    return place


def find(root: Path, path: str = SCOPE, closed: str = "", delegated: str = "run-r1.scope") -> Path | None:
    found = cgroup_delegation.find_delegated_cgroup(
        root, membership=f"0::/{path}\n", may_write=lambda file: file.name != closed, is_unit_delegated=delegated.__eq__
    )
    assert found is None or found.is_dir()
    return found


def test_systemd_scope_with_only_cluster_processes_is_used_as_the_delegated_cgroup(tmp_path: Path) -> None:
    assert find(tmp_path) is None
    place = scope(tmp_path, [os.getppid(), os.getpid()])
    assert find(tmp_path) == place
    assert find(tmp_path, "") is None


@pytest.mark.parametrize("closed", [Path(SCOPE).name, "cgroup.procs", "cgroup.subtree_control"])
def test_cgroup_without_write_permission_is_not_used(tmp_path: Path, closed: str) -> None:
    scope(tmp_path, [os.getpid()])
    assert find(tmp_path, closed=closed) is None


def test_writable_unit_without_delegation_is_not_used(tmp_path: Path) -> None:
    scope(tmp_path, [os.getpid()])
    assert find(tmp_path, delegated="another.scope") is None


def test_delegated_scope_is_used_with_wrappers_and_by_a_second_cluster(tmp_path: Path) -> None:
    place = scope(tmp_path, [7, 8, os.getppid(), os.getpid()])
    assert find(tmp_path) == place
    cgroup_delegation.prepare_cgroup_for_pods(place)
    assert find(tmp_path, f"{SCOPE}/own") == place


def test_cgroup_that_root_has_handed_over_needs_no_user_manager(tmp_path: Path) -> None:
    place = scope(tmp_path, [os.getpid()]).rename(tmp_path / "runner.service")
    assert find(tmp_path, "runner.service") == place


def test_no_delegated_cgroup_is_found_on_cgroup_v1(tmp_path: Path) -> None:
    scope(tmp_path, [os.getpid()])
    (tmp_path / "cgroup.controllers").unlink()
    assert find(tmp_path) is None
    assert cgroup_delegation.find_delegated_cgroup(tmp_path, membership="4:memory:/x\n") is None


def test_cluster_processes_move_to_a_child_cgroup(tmp_path: Path) -> None:
    place = scope(tmp_path, [os.getpid()])
    assert cgroup_delegation.missing_cgroup_controllers(place) == ["cpu"]
    cgroup_delegation.prepare_cgroup_for_pods(place)
    assert (place / "own/cgroup.procs").read_text() == str(os.getpid())
    assert (place / "cgroup.subtree_control").read_text() == "+pids"  # The last: a file that the kernel adds up.


def test_failed_cgroup_takeover_returns_no_cgroup_instead_of_raising(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    place = scope(tmp_path, [os.getpid()])
    monkeypatch.setattr(cgroup_delegation, "find_delegated_cgroup", lambda: place)
    (place / "own").touch()
    assert cgroup_delegation.delegated_cgroup() is None
