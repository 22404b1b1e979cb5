"""A pod is warned if its volume has the directory of another one, or lacks the files that another node has."""

from pathlib import Path

import pytest

from tests.node.kubelet.pods.claim_machine import Claim, Machine, Writer
from tests.sim.control.steered import in_virtual_time


@pytest.fixture
def machine(tmp_path) -> Machine:
    machine = Machine(tmp_path)
    for name, path in {"data": "/no/disk", "same": "/no/disk", "inner": "/no/disk/a", "apart": "/no/other"}.items():
        machine.claims[name] = Claim(name, name, Path(path), "ReadWriteOnce")
    for node in ("node-0", "node-1"):
        machine.start_kubelet(node)
    return machine


async def start(machine: Machine, claim: str, node: str) -> Path:
    writer = Writer(f"pod-{len(machine.writers)}", machine.claims[claim], node, known_state="living")
    machine.writers.append(writer)
    assert await machine.start_container(writer)
    return machine.linked_directory(writer)


def warnings(machine: Machine) -> list[str]:
    return [reason for _, reason, _ in machine.events if reason != "HostPathOnNode"]


@pytest.mark.parametrize(
    ("claim", "node", "expected"),
    [("same", "node-0", ["HostPathShared"]), ("inner", "node-0", ["HostPathShared"]), ("data", "node-0", []),
     ("apart", "node-0", []), ("same", "node-1", [])],
)  # fmt: skip
@in_virtual_time
async def test_only_another_volume_with_the_same_directory_is_a_warning(machine, claim, node, expected):
    (await start(machine, "data", "node-0") / "rows").touch()
    await start(machine, claim, node)
    assert warnings(machine) == expected


@in_virtual_time
async def test_pod_on_another_node_than_that_of_its_volume_gets_an_empty_directory_and_a_warning(machine):
    machine.claims["data"].annotations = {"minik8s.io/node": "node-0"}
    (await start(machine, "data", "node-0") / "rows").touch()
    assert not any((await start(machine, "data", "node-1")).iterdir())
    assert warnings(machine) == ["HostPathHidden"]


@in_virtual_time
async def test_new_volume_is_warned_of_the_files_that_a_deleted_one_has_left_on_another_node(machine, tmp_path):
    (tmp_path / "volumes/host-paths-node-1/no/disk/rows").mkdir(parents=True)
    await start(machine, "data", "node-0")
    assert warnings(machine) == ["HostPathHidden"]


@pytest.mark.parametrize(("claim", "is_running"), [("data", True), ("data", False), ("same", False)])
@in_virtual_time
async def test_empty_host_path_is_warned_of_if_another_node_has_files_from_a_running_or_ended_pod(
    machine, claim, is_running
):
    (await start(machine, claim, "node-1") / "rows").touch()
    machine.writers[0].is_running = is_running
    await start(machine, "data", "node-0")
    assert warnings(machine) == ["HostPathHidden"]
