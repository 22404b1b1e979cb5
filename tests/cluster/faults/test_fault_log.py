"""The record of injected faults."""

from pathlib import Path

import pytest

from minik8s.cluster.faults import fault_log


def test_a_fault_is_recorded_when_it_begins_and_when_it_ends(tmp_path: Path) -> None:
    (tmp_path / "logs").mkdir()
    with fault_log.record_fault(tmp_path, "one", "apiserver") as one:
        (lasting,) = fault_log.read_faults(tmp_path)
        assert lasting.until_s is None
        one.text = "one; hit 3 requests"
    with fault_log.fault_log_path(tmp_path).open("ab") as log:
        log.write(b'{"half\n')
    fault_log.append_fault(tmp_path, fault_log.new_fault("two"))
    found = fault_log.read_faults(tmp_path)
    assert [(each.text, each.component) for each in found] == [("one; hit 3 requests", "apiserver"), ("two", "")]
    assert found[0].until_s


def test_full_fault_log_drops_the_oldest_entries(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "logs").mkdir()
    monkeypatch.setattr(fault_log, "_BYTES_MAX", 100)
    for number in range(20):
        fault_log.append_fault(tmp_path, fault_log.new_fault(str(number)))
    found = [each.text for each in fault_log.read_faults(tmp_path)]
    assert 2 <= len(found) < 10
    assert found[-1] == "19"


def test_writing_to_a_missing_fault_log_directory_raises_no_error(tmp_path: Path) -> None:
    fault_log.append_fault(tmp_path / "missing", fault_log.new_fault("one"))
    assert fault_log.read_faults(tmp_path / "missing") == []


def test_next_fault_is_one_that_began_after_writes_went_on() -> None:
    first = fault_log.LoggedFault("a", 10.0, "killed store-0", writes_after_s=0.05, until_s=30.0)
    second = fault_log.LoggedFault("b", 10.5, "killed store-1", writes_after_s=15.0)
    assert fault_log.find_overlap(first, [first, second]) == fault_log.FaultOverlap((), "killed store-1", 0.5)
    assert fault_log.find_overlap(second, [first, second]) == fault_log.FaultOverlap(("killed store-0",))


@pytest.mark.parametrize("writes_after_s", [15.0, None])
def test_faults_that_last_before_writes_go_on_share_the_outage(writes_after_s: float | None) -> None:
    held = fault_log.LoggedFault("a", 1.0, "held")
    held.hold()
    fault = fault_log.LoggedFault("e", 10.0, "killed store-0", writes_after_s=writes_after_s)
    faults = [
        held,
        fault_log.LoggedFault("b", 2.0, "ended", until_s=9.0),
        fault_log.LoggedFault("c", 3.0, "abandoned"),
        fault,
        fault_log.LoggedFault("f", 10.1, moved_s=60.0),
        fault_log.LoggedFault("g", 10.2, "at once", until_s=20.0),
    ]
    assert fault_log.find_overlap(fault, faults) == fault_log.FaultOverlap(("held", "at once"))
