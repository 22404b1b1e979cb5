"""Leader election: who may take a Lease, by table; candidates over a true API, in virtual time."""

import asyncio
import contextlib
import random
from types import SimpleNamespace

import pytest

from minik8s.api.coordination_v1 import LEASES, Lease, LeaseSpec
from minik8s.client.client import Client
from minik8s.client.leader import LeaderElection, LeaderElectionTiming, LeaseObservation, may_take
from minik8s.kit.time.clock import LoopClock
from tests.control.apiserver.harness import ADMIN, local_api, running
from tests.sim.control.faulty import CALM, Faults, FaultyTransport
from tests.sim.store.virtual_loop import run
from tests.waiting import until

TIMING = LeaderElectionTiming(5.0, 3.0, 0.5)


@pytest.mark.parametrize(
    ("holder", "unchanged_s", "expected"),
    [("me", 0, True), ("", 0, True), (None, 0, True), ("you", 4.9, False), ("you", 5.0, True)],
)
def test_lease_is_acquired_when_owned_free_or_expired(holder, unchanged_s, expected):
    lease = Lease(spec=LeaseSpec(holderIdentity=holder, leaseDurationSeconds=5))
    seen = LeaseObservation()
    seen.see(lease, 100.0)
    assert may_take(lease, seen, "me", 100.0 + unchanged_s) is expected


@pytest.mark.parametrize(
    ("timing", "word"),
    [
        (LeaderElectionTiming(), None),
        (TIMING, None),
        (LeaderElectionTiming(0.5, 0.3, 0.1), "one second"),
        (LeaderElectionTiming(5, 5, 1), "renewDeadline"),
        (LeaderElectionTiming(5, 2, 2), "retryPeriod"),
    ],
)
def test_invalid_timings_are_reported(timing, word):
    assert (timing.fault() is None) if word is None else (word in timing.fault())


class Candidate:
    def __init__(self, api, name, rng, leading, faults=CALM):
        self.transport = FaultyTransport(api.as_user(ADMIN), rng, faults)
        self.name, self.leading = name, leading
        client = Client(self.transport, field_manager=name)
        self.election = LeaderElection(client, "x", identity=name, clock=LoopClock(), rng=rng, timing=TIMING)
        self.task = asyncio.ensure_future(self.election.run(self.lead))

    async def lead(self):
        self.leading.add(self.name)
        assert len(self.leading) == 1, self.leading
        try:
            await asyncio.Event().wait()
        finally:
            self.leading.discard(self.name)

    async def stop(self):
        self.task.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await self.task


async def leader(leading) -> float:
    started_s = asyncio.get_running_loop().time()
    async with asyncio.timeout(120):
        await until(lambda: leading)
    return asyncio.get_running_loop().time() - started_s


def test_leader_hands_over_at_once_on_stop_and_after_the_lease_duration_on_kill():
    async def main():
        async with local_api(clock=LoopClock()) as api:
            rng, leading = random.Random(1), set()
            candidates = [Candidate(api, name, rng, leading) for name in "abc"]
            assert await leader(leading) < 0.2
            await asyncio.sleep(20)
            first = next(one for one in candidates if one.election.is_leader)
            await first.stop()
            assert await leader(leading) < 1
            await asyncio.sleep(3)
            second = next(one for one in candidates if one.election.is_leader)
            second.transport.cut()
            await second.stop()
            assert 2 < await leader(leading) < 6.5
            third = next(one for one in candidates if one.election.is_leader)
            lease = await Client(api.as_user(ADMIN), field_manager="t").get(LEASES, "x", namespace="kube-system")
            assert lease.spec.holderIdentity == third.name
            assert lease.spec.leaseTransitions == 3 - 1
            await third.stop()

    run(main())


def test_lease_duration_seconds_is_rounded_up() -> None:
    async def main() -> None:
        async with local_api(clock=LoopClock()) as api:
            client = Client(api.as_user(ADMIN), field_manager="t")
            timing = LeaderElectionTiming(2.4, 2.2, 0.5)
            election = LeaderElection(client, "x", identity="a", clock=LoopClock(), rng=random.Random(1), timing=timing)
            task = asyncio.ensure_future(election.run(asyncio.Event().wait))  # type: ignore[arg-type]
            await until(lambda: election.is_leader)
            lease = await client.get(LEASES, "x", namespace="kube-system")
            assert lease.spec is not None
            assert lease.spec.leaseDurationSeconds == 3
            task.cancel()

    run(main())


@pytest.mark.parametrize("seed", range(4))
def test_lost_requests_and_responses_never_cause_two_leaders(seed):
    async def main():
        async with local_api(clock=LoopClock(), seed=seed) as api:
            rng, leading = random.Random(seed), set()
            faults = Faults(request_lost=0.3, reply_lost=0.3, late=0, call_s=0.3)
            candidates = [Candidate(api, name, rng, leading, faults) for name in "abc"]
            for _ in range(100):
                await asyncio.sleep(1)
                assert not any(one.task.done() for one in candidates)
            for one in candidates:
                await one.stop()

    run(main())


@pytest.mark.parametrize("answered", [1, 2], ids=["acquisition", "renewal"])
def test_a_slow_response_does_not_extend_the_time_as_leader(answered):
    async def main():
        async with local_api(clock=LoopClock()) as api:
            clock, written_s = LoopClock(), []

            async def call(request):
                if len(written_s) == answered:
                    await asyncio.Event().wait()
                response = await api.as_user(ADMIN).call(request)
                written_s.append(clock.monotonic_s())
                await asyncio.sleep(1.5)
                return response

            client, timing = Client(SimpleNamespace(call=call), field_manager="t"), LeaderElectionTiming(9, 8, 2)
            election = LeaderElection(client, "x", identity="a", clock=clock, rng=random.Random(1), timing=timing)
            async with running(election.run(asyncio.Event().wait)):
                await until(lambda: election.is_leader)
                await until(lambda: not election.is_leader)
                assert clock.monotonic_s() < written_s[answered - 1] + timing.lease_duration_s

    run(main())
