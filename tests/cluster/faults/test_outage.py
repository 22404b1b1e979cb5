"""Which write ends an outage, and how soon a probe finds a member that has returned."""

import socket
import threading
from concurrent.futures import Future

import pytest

from minik8s.cluster.clients.lease_holders import LeaseHolder
from minik8s.cluster.clients.store_members import open_channel
from minik8s.cluster.faults import outage as outage_module
from minik8s.cluster.faults.fault_log import FaultOverlap
from minik8s.cluster.faults.outage import FaultError, Outage
from minik8s.cluster.faults.takeover import TakeoverProbe
from tests.helpers.clocks import HandClock


class HealthyApi:
    def apply(self, *arguments, **options):
        pass

    def delete(self, *arguments):
        pass

    def close(self):
        pass


def test_write_of_a_client_ends_the_outage_although_all_probes_hang():
    outage = Outage("cut off dns", [Future], lambda gap_s: None)
    outage.add_client(HealthyApi(), "probe")
    outage.begin()
    assert outage.end() is not None


def test_client_that_waits_for_the_fault_ends_if_the_fault_never_begins():
    outage = Outage("delayed dns", [Future], lambda gap_s: None)
    outage.add_client(HealthyApi(), "probe", waits_for_fault=True)
    assert outage.end() is None


class ApiThatStops(HealthyApi):
    """Accepts the write that sets up a client, and one more. It refuses the others once the outage is measured."""

    def __init__(self):
        self.is_measured = threading.Event()
        self.has_refused = threading.Event()
        self.writes = 0

    def apply(self, *arguments, **options):
        self.writes += 1
        if self.writes > 2:
            self.is_measured.wait()
            self.has_refused.set()
            raise TimeoutError("no quorum")


def test_wait_of_a_client_after_the_next_fault_is_not_given_to_the_first_one():
    api = ApiThatStops()
    outage = Outage(
        "killed store-0",
        [Future],
        lambda gap_s: gap_s is None or api.is_measured.set(),
        has_cluster_stopped=api.has_refused.is_set,
        find_overlap=lambda: FaultOverlap(next_text="killed store-1", next_after_s=3600.0),
    )
    outage.add_client(api, "probe", waits_for_fault=True)
    outage.begin()
    outage.end()
    assert outage.longest_wait_s <= 3600
    assert str(outage).endswith("which killed store-1; with both faults, an API client got no write through: no quorum")


@pytest.mark.parametrize(("next_after_s", "is_with_both"), [(0.01, True), (3600.0, False)])
def test_takeover_is_only_dated_before_the_next_fault_if_it_came_first(next_after_s, is_with_both):
    overlap = FaultOverlap(next_text="paused store-0", next_after_s=next_after_s)
    outage = Outage("killed scheduler", [Future], lambda gap_s: None, find_overlap=lambda: overlap)
    outage.add_client(HealthyApi(), "probe")
    outage.add_takeover(TakeoverProbe(LeaseHolder("scheduler"), lambda: LeaseHolder("scheduler-1")))
    outage.begin()
    takeover = f"scheduler-1 took over after {outage.takeover_after_s:.2f} s"
    outage.end()
    before, after = str(outage).split("this was before the next fault")
    assert (takeover in before, f"with both faults, {takeover}" in after) == (not is_with_both, is_with_both)


def test_report_names_the_fault_that_has_a_part_in_its_outage():
    together = ["killed store-1"]
    outage = Outage("killed store-0", [Future], lambda gap_s: None, find_overlap=lambda: FaultOverlap(tuple(together)))
    outage.add_client(HealthyApi(), "probe")
    outage.begin()
    outage.end()
    together.append("began after the end")
    assert str(outage).endswith(" s; this was together with another fault, which killed store-1")


def test_measurement_ends_when_the_cluster_has_stopped():
    outage = Outage("killed store-0", [Future], lambda gap_s: None, has_cluster_stopped=lambda: True)
    outage.begin()
    with pytest.raises(FaultError, match="the cluster has stopped"):
        _ = outage.writes_after_s
    assert not outage.has_given_up


@pytest.mark.long
@pytest.mark.timeout(60)
def test_channel_does_not_wait_longer_after_each_failed_connection():
    with (
        socket.create_server(("127.0.0.1", 0)) as member,
        open_channel(f"http://127.0.0.1:{member.getsockname()[1]}", None) as channel,
    ):
        call = channel.unary_unary("/etcdserverpb.KV/Put").future(b"", wait_for_ready=True)
        for _ in range(15):  # With gRPC's own backoff, these attempts would take ten minutes.
            connection, _ = member.accept()
            connection.close()
        call.cancel()


def ended_write(outcome: str) -> Future:
    write = Future()
    if outcome == "cancelled":
        write.cancel()
    elif outcome == "failed":
        write.set_exception(TimeoutError())
    else:
        write.set_result(None)
    return write


def test_each_member_gets_a_write_at_once_and_only_an_acknowledged_one_ends_the_outage(monkeypatch):
    clock = HandClock()
    monkeypatch.setattr(outage_module, "MachineClock", lambda: clock)
    outcomes = ["cancelled", "failed", "acknowledged", "acknowledged"]

    def start_write() -> Future:
        clock.at_s += 1
        return ended_write(outcomes.pop(0))

    gaps_s = []
    outage = Outage("killed store-0", [start_write] * 4, gaps_s.append)
    outage.begin()
    assert (outage.end(), gaps_s, outcomes) == (3, [None, 3], [])


@pytest.mark.parametrize("stops_later", [False, True])
def test_outage_that_does_not_end_is_reported_with_its_remarks(monkeypatch, stops_later):
    clock = HandClock()
    monkeypatch.setattr(outage_module, "MachineClock", lambda: clock)

    def start_write() -> Future:
        clock.at_s += 3600
        return Future()

    outage = Outage(
        "killed store-0", [start_write] * 2, print, has_cluster_stopped=lambda: stops_later and outage.has_given_up
    )
    outage.add_remark("one member was down")
    outage.begin()
    with pytest.raises(FaultError, match=r"no write was acknowledged.*one member was down"):
        _ = outage.writes_after_s


def test_outage_that_does_not_end_names_the_fault_that_it_was_together_with(monkeypatch):
    clock = HandClock()
    monkeypatch.setattr(outage_module, "MachineClock", lambda: clock)

    def start_write() -> Future:
        clock.at_s += 3600
        return Future()

    outage = Outage("killed store-0", [start_write], print, find_overlap=lambda: FaultOverlap(("killed store-1",)))
    outage.begin()
    with pytest.raises(FaultError, match=r"no write was acknowledged.*another fault, which killed store-1"):
        _ = outage.writes_after_s


def test_fault_beside_one_that_has_stopped_all_writes_measures_nothing():
    outage = Outage("killed dns", [], lambda gap_s: None, find_overlap=lambda: FaultOverlap(next_text="paused proxy"))
    outage.begin()
    assert outage.next_fault == "paused proxy"
    assert outage.end() is None
