"""Who is named as the leader of a kind of components."""

import time
from pathlib import Path
from types import SimpleNamespace

import pytest

from minik8s.cluster.clients.lease_holders import read_lease_holder
from minik8s.cluster.processes.component_locks import clock_offset_directory
from minik8s.kit.time.clock import micro_rfc3339
from minik8s.kit.time.clock_offset import write_offset


@pytest.mark.parametrize(("age_s", "moved_s", "expected"), [(0, 0, "elsewhere"), (7200, 0, ""), (0, 7200, "")])
def test_holder_that_is_not_of_this_machine_leads_until_its_lease_expires(
    tmp_path: Path, age_s: int, moved_s: int, expected: str
) -> None:
    clock_offset_directory(tmp_path).mkdir(parents=True)
    write_offset(clock_offset_directory(tmp_path), moved_s)
    renewed_at = micro_rfc3339(time.time() - age_s)
    spec = {"holderIdentity": "elsewhere", "renewTime": renewed_at, "leaseDurationSeconds": 3600}
    api = SimpleNamespace(get=lambda path, timeout_s: {"spec": spec})
    assert str(read_lease_holder(api, tmp_path, "scheduler")) == expected


@pytest.mark.parametrize("fields", [{"renewTime": micro_rfc3339(1)}, {"leaseDurationSeconds": 15}], ids=str)
def test_lease_without_its_times_does_not_expire(tmp_path: Path, fields: dict) -> None:
    api = SimpleNamespace(get=lambda path, timeout_s: {"spec": {"holderIdentity": "elsewhere", **fields}})
    assert str(read_lease_holder(api, tmp_path, "scheduler")) == "elsewhere"
