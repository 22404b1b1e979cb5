"""Which processes belong to a container without a cgroup."""

import os
import signal
import subprocess

import pytest

from minik8s.node.runtime.engines.oci import processes
from tests.helpers.namespaces import needs_user_namespaces


@needs_user_namespaces
def test_processes_in_mount_namespaces_that_a_container_creates_are_its_own() -> None:
    # Each shell starts the next one in a further namespace.
    script = 'echo $$; if [ "$1" -gt 0 ]; then unshare -m sh -c "$0" "$0" $(($1 - 1)); true; else read line; fi'
    argv = ["unshare", "-Urm", "sh", "-c", script, script, "2"]
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True) as first:
        try:
            assert first.stdout
            pids = [int(first.stdout.readline()) for _ in range(3)]
            assert sorted(processes.list_pids({"c": first.pid})["c"]) == sorted(pids)
        finally:
            os.killpg(first.pid, signal.SIGKILL)


@pytest.mark.parametrize("first_pids", [{"app": 10}, {"app": 10, "debugger": 20}])
def test_orphan_of_a_debugger_does_not_count_for_its_target(
    first_pids: dict[str, int], monkeypatch: pytest.MonkeyPatch
) -> None:
    # Process 2 of the runtime has started both containers. 12 and 21 are orphans, which the app has adopted.
    pids = {"app": [10], "created": [11, 12], "debugger": [20, 21]}
    parents = {10: 2, 11: 10, 12: 10, 20: 2, 21: 10}
    monkeypatch.setattr(processes, "_pids_by_mount_namespace", lambda: pids)
    monkeypatch.setattr(processes, "_mount_namespace", {10: "app", 20: "debugger"}.__getitem__)
    monkeypatch.setattr(processes, "parent_pid", parents.__getitem__)
    assert processes.list_pids(first_pids)["app"] == [10, 11, 12]


def test_mount_namespace_with_parents_in_two_containers_counts_for_neither(monkeypatch: pytest.MonkeyPatch) -> None:
    # The debugger has created the namespace. 22 is an orphan in it, which the app has adopted.
    pids = {"app": [10], "debugger": [20], "created": [21, 22]}
    parents = {10: 2, 20: 2, 21: 20, 22: 10}
    monkeypatch.setattr(processes, "_pids_by_mount_namespace", lambda: pids)
    monkeypatch.setattr(processes, "_mount_namespace", {10: "app", 20: "debugger"}.__getitem__)
    monkeypatch.setattr(processes, "parent_pid", parents.__getitem__)
    assert processes.list_pids({"app": 10, "debugger": 20}) == {"app": [10], "debugger": [20]}
