"""The in-process store answers as etcd does: headers, limits, errors, many clients at once."""

import asyncio
import random

import pytest

from minik8s.kit.time.clock import SystemClock
from minik8s.store.consensus import SingleMemberConsensus
from minik8s.store.errors import (
    EMPTY_KEY,
    MALFORMED,
    NO_LEADER,
    REQUEST_TIMED_OUT,
    REQUEST_TOO_LARGE,
    STOPPED,
    TOO_MANY_REQUESTS,
    EtcdError,
)
from minik8s.store.raft import errors as raft
from minik8s.store.services.maintenance import MaintenanceService
from minik8s.store.services.service import KvWatchLeaseService, ServiceConfig
from minik8s.store.state.state_machine import StoreStateMachine
from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.helpers.clocks import HandClock
from tests.helpers.factories import scenario
from tests.store import sessions
from tests.store.serving import local_store


class Failing(SingleMemberConsensus):
    """Consensus that fails as told."""

    error: Exception = raft.ProposalTimeout()

    async def propose(self, command):
        raise self.error

    async def read_index(self):
        raise self.error


def failing_service(error: Exception) -> KvWatchLeaseService:
    machine = StoreStateMachine()
    consensus = Failing(machine)
    consensus.error = error
    return KvWatchLeaseService(ServiceConfig(1, 1), machine, consensus, clock=SystemClock(), rng=random.Random(1))


def test_response_headers_have_member_id_and_revision():
    async def main() -> None:
        store = local_store()
        put = await store.put(rpc.PutRequest(key=b"a"))
        assert (put.header.cluster_id, put.header.member_id, put.header.revision, put.header.raft_term) == (1, 1, 2, 1)
        await store.put(rpc.PutRequest(key=b"a"))
        old = await store.range(rpc.RangeRequest(key=b"a", revision=2))
        assert old.header.revision == 3, "the store's revision, not the one that was read"
        failed = await store.txn(
            rpc.TxnRequest(compare=[rpc.Compare(key=b"a", target=rpc.Compare.MOD, mod_revision=2)])
        )
        assert (failed.succeeded, failed.header.revision) == (False, 3)

    asyncio.run(main())


def test_exactly_one_of_concurrent_creates_of_a_key_succeeds():
    async def main() -> None:
        store = local_store()
        absent = rpc.Compare(key=b"a", target=rpc.Compare.MOD, mod_revision=0)

        async def create(number: int) -> bool:
            put = rpc.RequestOp(request_put=rpc.PutRequest(key=b"a", value=str(number).encode()))
            return (await store.txn(rpc.TxnRequest(compare=[absent], success=[put]))).succeeded

        assert sum(await asyncio.gather(*map(create, range(50)))) == 1

    asyncio.run(main())


@pytest.mark.parametrize(
    ("error", "problem"),
    [
        (raft.ProposalTimeout(), REQUEST_TIMED_OUT),
        (raft.ReadTimeout(), REQUEST_TIMED_OUT),
        (raft.NoLeader(), NO_LEADER),
        (raft.NotStarted(), STOPPED),
        (raft.TooManyProposals(), TOO_MANY_REQUESTS),
        (raft.CommandTooLarge(), REQUEST_TOO_LARGE),
    ],
)
def test_consensus_errors_reach_the_client_as_etcd_errors(error, problem):
    async def main() -> None:
        service = failing_service(error)
        for call in (
            service.put(rpc.PutRequest(key=b"a").SerializeToString()),
            service.range(rpc.RangeRequest(key=b"a").SerializeToString()),
        ):
            with pytest.raises(EtcdError) as caught:
                await call
            assert caught.value.kind == problem
        assert service.pending == 0
        await service.range(rpc.RangeRequest(key=b"a", serializable=True).SerializeToString())

    asyncio.run(main())


def test_write_beyond_the_limit_is_refused_until_a_waiting_caller_gives_up():
    class Stalled(SingleMemberConsensus):
        async def propose(self, command):
            await asyncio.Event().wait()

    async def main() -> None:
        machine, config = StoreStateMachine(), ServiceConfig(1, 1, pending_max=2)
        service = KvWatchLeaseService(config, machine, Stalled(machine), clock=SystemClock(), rng=random.Random(1))
        put = rpc.PutRequest(key=b"a").SerializeToString()
        waiting = [asyncio.ensure_future(service.put(put)) for _ in range(2)]
        await asyncio.sleep(0)
        with pytest.raises(EtcdError) as caught:
            await service.put(put)
        assert caught.value.kind == TOO_MANY_REQUESTS
        waiting[0].cancel()  # The gRPC server does this when a deadline has passed.
        await asyncio.wait(waiting[:1])
        assert service.pending == 1

    asyncio.run(main())


@pytest.mark.parametrize(
    ("request_", "error"),
    [
        (b"\xff\xff", MALFORMED),
        (b"", EMPTY_KEY),
        (rpc.PutRequest(key=b"a", value=b"x" * (3 << 19)).SerializeToString(), REQUEST_TOO_LARGE),
    ],
)
def test_a_bad_request_is_refused_before_it_is_proposed(request_, error):
    async def main() -> None:
        with pytest.raises(EtcdError) as caught:
            await failing_service(AssertionError()).put(request_)
        assert caught.value.kind == error

    asyncio.run(main())


def test_status_of_a_member_without_a_leader_reports_no_leader():
    async def main() -> None:
        service = failing_service(raft.NoLeader())
        service.consensus.leader, service.consensus.is_leader = None, False
        status = await MaintenanceService(service).status(rpc.StatusRequest())
        assert (status.leader, list(status.errors)) == (0, ["etcdserver: no leader"])
        with pytest.raises(EtcdError):
            service.require_leader()

    asyncio.run(main())


@scenario
async def test_lease_whose_timer_ran_out_is_not_reported_as_gone_before_it_is_revoked():
    clock = HandClock()
    store = sessions.service(clock)
    await store.lease_grant(rpc.LeaseGrantRequest(ID=1, TTL=5))
    clock.at_s += 6.5
    answer = await store.lease_time_to_live(rpc.LeaseTimeToLiveRequest(ID=1))
    assert (answer.TTL, answer.grantedTTL) == (0, 5)
