"""The client whose waits are measured during a fault."""

import itertools
from collections.abc import Iterable
from typing import Any

import pytest

from minik8s.cluster.faults.client_latency import WriteLatencyProbe
from minik8s.cluster.faults.outage import FaultError, Outage


class ScriptedApi:
    """Fails its writes with the given errors, in turn, and accepts all later ones."""

    def __init__(self, errors: Iterable[Exception | None]) -> None:
        self._errors = iter(errors)

    def apply(self, *arguments: Any, **options: Any) -> None:
        if error := next(self._errors, None):
            raise error

    def delete(self, *arguments: Any) -> None:
        pass

    def close(self) -> None:
        pass


def longest_wait_s(errors: Iterable[Exception | None], *, patience_s: float = 3600) -> float | None:
    api: Any = ScriptedApi(errors)
    probe = WriteLatencyProbe(api, "probe", is_over=lambda: True, patience_s=patience_s)
    probe.start()
    return probe.longest_wait_s()


def test_first_write_is_repeated_if_it_fails():
    assert longest_wait_s([TimeoutError()]) is not None


def test_write_that_fails_during_the_fault_is_repeated():
    assert longest_wait_s([None, *[ConnectionResetError()] * 3]) is not None


def test_client_gives_up_after_its_patience():
    assert longest_wait_s(itertools.chain([None], itertools.repeat(TimeoutError())), patience_s=0) is None


def test_write_that_begins_after_a_time_is_no_wait_before_it():
    api: Any = ScriptedApi([])
    probe = WriteLatencyProbe(api, "probe", is_over=lambda: True, patience_s=3600)
    probe.start()
    assert probe.longest_wait_s(until_s=0) is None


def test_client_does_not_wait_for_an_api_that_was_down_before_the_fault():
    assert longest_wait_s(itertools.repeat(ConnectionRefusedError())) is None


def test_outage_names_the_error_of_a_client_without_a_write():
    api: Any = ScriptedApi(itertools.repeat(ConnectionRefusedError("connection refused")))
    outage = Outage("killed store-0", [], lambda gap_s: None)
    outage.add_client(api, "probe")
    outage.end()
    with pytest.raises(FaultError, match="killed store-0; an API client got no write through: connection refused"):
        _ = outage.longest_wait_s
