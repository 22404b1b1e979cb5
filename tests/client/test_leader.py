"""Leader election: who may take a Lease, by table; candidates over a true API, in virtual time."""

import asyncio
import contextlib
import random
from types import SimpleNamespace

import pytest

from minik8s.api.coordination_v1 import LEASES, Lease, LeaseSpec
from minik8s.client.client import Client
from minik8s.client.leader import LeaderElection, LeaderElectionTiming, LeaseObservation, may_take
from minik8s.kit.process.candidate_identity import CandidateIdentity
from tests.control.apiserver.harness import ADMIN, local_api, running
from tests.helpers.clocks import HandClock, LoopClock
from tests.helpers.waiting import until
from tests.sim.control.faulty import CALM, Faults, FaultyTransport
from tests.sim.control.steered import SteeredTransport, in_virtual_time, settle
from tests.sim.store.virtual_loop import run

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
        self.stale_reason = None
        client = Client(self.transport, field_manager=str(name))
        self.election = LeaderElection(client, "x", identity=name, clock=LoopClock(), rng=rng, timing=TIMING)
        self.task = asyncio.ensure_future(self.election.run(self.lead, stale_watches=lambda: self.stale_reason))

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


@in_virtual_time
async def test_lease_is_free_at_once_if_its_holder_has_ended_but_not_if_that_is_only_silent():
    ended = set()

    class Identity(CandidateIdentity):
        is_local = staticmethod(bool)
        has_ended = staticmethod(ended.__contains__)

    async with local_api(clock=LoopClock()) as api:
        rng, leading = random.Random(1), set()
        candidates = [Candidate(api, Identity(name), rng, leading) for name in "abcde"]
        for has_ended in (True, False, True):
            await asyncio.sleep(3)
            victim = next(one for one in candidates if one.election.is_leader)
            victim.transport.cut()
            await victim.stop()
            if has_ended:
                ended.add(victim.name)
            waited_s = await leader(leading)
            assert waited_s < 0.15 if has_ended else waited_s > 2
        lease = await Client(api.as_user(ADMIN), field_manager="t").get(LEASES, "x", namespace="kube-system")
        assert ({lease.spec.holderIdentity}, lease.spec.leaseTransitions) == (leading, 3)
        for candidate in candidates:
            await candidate.stop()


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


@pytest.mark.parametrize("write", [1, 2], ids=["acquisition", "renewal"])
@in_virtual_time
async def test_a_response_that_is_handled_after_a_freeze_gives_no_time_as_leader(write):
    async with local_api(clock=LoopClock()) as api:
        clock, writes, late_work = HandClock(), [], []

        async def call(request):
            if len(writes) == write:
                await asyncio.Event().wait()
            response = await api.as_user(ADMIN).call(request)
            writes.append(request)
            if len(writes) == write:
                clock.at_s += TIMING.lease_duration_s  # The process is frozen, so no timer fires.
            return response

        async def lead():
            while True:
                late_work.append(len(writes) == write)
                await asyncio.sleep(0.07)

        client = Client(SimpleNamespace(call=call), field_manager="t")
        election = LeaderElection(client, "x", identity="a", clock=clock, rng=random.Random(1), timing=TIMING)
        async with running(election.run(lead)):
            await settle(20)
        assert len(writes) == write and not any(late_work)


@in_virtual_time
async def test_a_leader_stops_at_its_renew_deadline_if_its_requests_hang():
    async with local_api(clock=LoopClock()) as api:
        leading = set()
        candidate = Candidate(api, "a", random.Random(1), leading)
        await leader(leading)
        candidate.transport.cut()
        assert candidate.election.lost_lease_error() is None
        await settle(TIMING.renew_deadline_s + 0.1)
        assert not leading and candidate.election.lost_lease_error()
        await candidate.stop()


@in_virtual_time
async def test_a_candidate_takes_a_lease_as_soon_as_it_has_expired():
    async with local_api(clock=LoopClock()) as api:
        client, leading = Client(api.as_user(ADMIN), field_manager="test"), set()
        spec = {"holderIdentity": "dead", "leaseDurationSeconds": 5}
        await client.create(LEASES, {"metadata": {"name": "x"}, "spec": spec}, namespace="kube-system")
        candidate = Candidate(api, "a", random.Random(3), leading)
        assert 5 <= await leader(leading) < 5.2  # in virtual time
        await candidate.stop()


@in_virtual_time
async def test_a_leader_with_stale_watches_hands_over_to_another_candidate():
    async with local_api(clock=LoopClock()) as api:
        leading = set()
        blind = Candidate(api, "a", random.Random(1), leading)
        await settle(10)
        seeing = Candidate(api, "b", random.Random(2), leading)
        blind.stale_reason = "the watches of pods are stale"
        await settle(TIMING.lease_duration_s)
        assert leading == {"b"}
        await blind.stop()
        await seeing.stop()


@in_virtual_time
async def test_a_new_leader_keeps_its_lease_while_its_watches_recover_from_an_outage():
    async with local_api(clock=LoopClock()) as api:
        leading = set()
        candidate = Candidate(api, "a", random.Random(1), leading)
        candidate.stale_reason = "the watches of pods are stale"
        await leader(leading)
        for _ in range(50):  # as long as the longest back-off of an informer
            await settle(0.1)
            assert leading
        await candidate.stop()


@pytest.mark.parametrize("names", ["a", "ab"], ids=["alone", "all are stale"])
@in_virtual_time
async def test_a_leader_with_stale_watches_keeps_its_lease_if_no_other_could_do_better(names):
    async with local_api(clock=LoopClock()) as api:
        leading = set()
        candidates = [Candidate(api, name, random.Random(name), leading) for name in names]
        for candidate in candidates:
            candidate.stale_reason = "the watches of secrets are stale"
        await leader(leading)
        first = set(leading)
        for _ in range(100):
            await settle(1)
            assert leading == first
        for candidate in candidates:
            await candidate.stop()


@pytest.mark.parametrize("begin_s", [10, 11, 12, 13, 14])
@in_virtual_time
async def test_a_leader_keeps_its_lease_through_an_outage_of_seven_seconds(begin_s):
    async with local_api(clock=LoopClock()) as api:
        transport = SteeredTransport(api.as_user(ADMIN))
        client = Client(transport, field_manager="a")
        election = LeaderElection(client, "x", identity="a", clock=LoopClock(), rng=random.Random(1))
        async with running(election.run(asyncio.Event().wait)):
            await settle(begin_s)
            with transport.unreachable():
                await settle(7)
                assert election.is_leader
            for _ in range(40):
                await settle(0.1)
                assert election.is_leader


@pytest.mark.parametrize("durations_s", [(5, 3, 0.5), (6, 4, 0.5), (10, 7, 0.5), (15, 10, 2)], ids=str)
@in_virtual_time
async def test_a_leader_keeps_its_lease_if_one_renewal_gets_no_response(durations_s):
    async with local_api(clock=LoopClock()) as api:
        transport, terms = SteeredTransport(api.as_user(ADMIN)), []

        async def lead():
            terms.append(True)
            await asyncio.Event().wait()

        async def hang_once(request):
            transport.before = None
            await asyncio.Event().wait()

        client, timing = Client(transport, field_manager="a"), LeaderElectionTiming(*durations_s)
        election = LeaderElection(client, "x", identity="a", clock=LoopClock(), rng=random.Random(1), timing=timing)
        async with running(election.run(lead)):
            await settle(11)
            transport.before = hang_once
            await settle(20)
        assert transport.before is None and len(terms) == 1


@pytest.mark.parametrize("holders", [[], ["b", ""]], ids=["nobody else", "another leader"])
@in_virtual_time
async def test_a_term_is_resumed_only_if_no_other_candidate_has_led_in_between(holders):
    async with local_api(clock=LoopClock()) as api:
        admin, transport = Client(api.as_user(ADMIN), field_manager="t"), SteeredTransport(api.as_user(ADMIN))
        client = Client(transport, field_manager="a")
        election = LeaderElection(client, "x", identity="a", clock=LoopClock(), rng=random.Random(1), timing=TIMING)
        async with running(election.run(asyncio.Event().wait)):
            await settle()
            assert not election.is_resumed
            with transport.unreachable():
                await settle(10)
                assert not election.is_leader
                for holder in holders:
                    spec = {"holderIdentity": holder, "leaseTransitions": 1}
                    await admin.patch(LEASES, "x", {"spec": spec}, namespace="kube-system")
            await settle()
            assert (election.is_leader, election.is_resumed) == (True, not holders)


@in_virtual_time
async def test_a_leader_releases_its_lease_only_after_its_work_has_ended():
    async with local_api(clock=LoopClock()) as api:
        client, holders = Client(api.as_user(ADMIN), field_manager="t"), []

        async def note_holder():
            holders.append((await client.get(LEASES, "x", namespace="kube-system")).spec.holderIdentity)

        async def lead():
            try:
                await asyncio.Event().wait()
            finally:
                await asyncio.sleep(0.5)
                await note_holder()

        election = LeaderElection(client, "x", identity="a", clock=LoopClock(), rng=random.Random(1), timing=TIMING)
        async with running(election.run(lead)):
            await settle()
        await note_holder()
        assert holders[0] == "a" and not holders[1]


@in_virtual_time
async def test_neither_a_deposed_leader_nor_its_late_writes_touch_the_lease_of_its_successor():
    async with local_api(clock=LoopClock()) as api:
        admin, transport = Client(api.as_user(ADMIN), field_manager="t"), SteeredTransport(api.as_user(ADMIN))
        client, place = Client(transport, field_manager="a"), {"namespace": "kube-system"}
        election = LeaderElection(client, "x", identity="a", clock=LoopClock(), rng=random.Random(1), timing=TIMING)
        async with running(election.run(asyncio.Event().wait)):
            await settle()
        async with running(election.run(asyncio.Event().wait)):
            await settle()
            assert election.is_leader
            taken = await admin.patch(
                LEASES, "x", {"spec": {"holderIdentity": "b", "leaseDurationSeconds": 60}}, **place
            )
            await settle(50)  # The duration in the Lease counts, and not the candidate's own.
            assert not election.is_leader
        await transport.repeat_writes("leases")
        assert await admin.get(LEASES, "x", **place) == taken


@in_virtual_time
async def test_a_candidate_measures_the_age_of_a_lease_from_the_response_that_shows_it():
    async with local_api(clock=LoopClock()) as api:
        admin, transport = Client(api.as_user(ADMIN), field_manager="t"), SteeredTransport(api.as_user(ADMIN))
        spec = {"holderIdentity": "b", "leaseDurationSeconds": 20, "renewTime": "2001-01-01T00:00:00.000000Z"}

        async def create_late(request):
            transport.before = None
            await asyncio.sleep(4)
            await admin.create(LEASES, {"metadata": {"name": "x"}, "spec": spec}, namespace="kube-system")

        transport.before = create_late
        client, timing = Client(transport, field_manager="a"), LeaderElectionTiming(30, 20, 0.5)
        election = LeaderElection(client, "x", identity="a", clock=LoopClock(), rng=random.Random(1), timing=timing)
        async with running(election.run(asyncio.Event().wait)):
            await settle(23.9)
            assert not election.is_leader
            await until(lambda: election.is_leader)


@pytest.mark.parametrize("has_holder_ended", [False, True], ids=["live holder", "ended holder"])
@in_virtual_time
async def test_a_term_ends_when_the_leader_reads_another_holder(has_holder_ended: bool) -> None:
    class Identity(CandidateIdentity):
        is_local = staticmethod(bool)

        def has_ended(self, holder: str) -> bool:
            return has_holder_ended and holder == "b"

    async with local_api(clock=LoopClock()) as api:
        admin = Client(api.as_user(ADMIN), field_manager="t")
        verbs_as_leader = []

        async def call(request):
            if election.is_leader:
                verbs_as_leader.append(request.verb)
            return await api.as_user(ADMIN).call(request)

        async def lead() -> None:
            try:
                await asyncio.Event().wait()
            finally:
                verbs_as_leader.append("end of the term")

        client = Client(SimpleNamespace(call=call), field_manager="a")
        election = LeaderElection(client, "x", identity=Identity("a"), clock=LoopClock(), rng=random.Random(1))
        async with running(election.run(lead)):
            await settle(5)
            await admin.patch(LEASES, "x", {"spec": {"holderIdentity": "b"}}, namespace="kube-system")
            verbs_as_leader.clear()
            await settle(5)
            assert verbs_as_leader[:3] == ["patch", "get", "end of the term"]
            assert election.is_leader == has_holder_ended
            assert not election.is_resumed
            assert election.lost_lease_error() is None
