"""A thread that waits for a signal of the blocking transport wakes when it is set, or when its time is over."""

import threading

import pytest

from minik8s.store.client.grpc_transports import BlockingTransport
from minik8s.store.client.transport import run_blocking


@pytest.mark.long
def test_wait_returns_also_if_its_time_runs_out_as_it_begins():
    signal = BlockingTransport(None).new_signal()
    results = []

    def wait_briefly():
        for _ in range(100_000):  # The time runs out early only if the thread is interrupted at the right moment.
            results.append(run_blocking(signal.wait(1e-9)))

    thread = threading.Thread(target=wait_briefly, daemon=True)
    thread.start()
    count = -1
    while thread.is_alive():
        assert len(results) > count, "a wait does not return"
        count = len(results)
        thread.join(10)
    assert set(results) == {False}


def test_signal_that_is_set_repeatedly_wakes_every_waiting_thread():
    signal = BlockingTransport(None).new_signal()
    results = []

    def wait_for_ever():
        results.append(run_blocking(signal.wait(float("inf"))))

    threads = [threading.Thread(target=wait_for_ever, daemon=True) for _ in range(3)]
    for thread in threads:
        thread.start()
    for _ in range(3):
        signal.set()
    for thread in threads:
        thread.join(30)
    assert results == [True, True, True]


@pytest.mark.parametrize("timeout_s", [-0.5, -1])  # To a lock, -1 means for ever.
def test_wait_returns_if_its_time_is_already_over(timeout_s):
    signal = BlockingTransport(None).new_signal()
    assert run_blocking(signal.wait(timeout_s)) is False
