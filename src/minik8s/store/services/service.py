"""etcd's KV, Watch and Lease services without gRPC: they take requests, and return responses or raise EtcdError.

`servers.grpc_server` serves them over gRPC, and `in_process_store` in the same process. Range, Put, DeleteRange and Txn
take and return encoded messages, for speed. Reads are linearizable through `consensus.read_index`, unless the request
is serializable. Writes are proposed to consensus, and the response contains the result of the state machine.

The `caller` of a request matters only while authentication is enabled. Reads check its permissions here, and writes in
the state machine. Calls that take no `caller` need no permission for keys: the server decides who may make them.
Before a permission is checked, `admit` waits until the member's state (`raft.life`) allows the call.
"""

import math
import random
from asyncio import sleep
from contextlib import closing
from typing import TypeVar, cast

from minik8s.kit.process.log import get_logger
from minik8s.kit.time.clock import Clock
from minik8s.store import protobuf_encoding
from minik8s.store.consensus import Consensus
from minik8s.store.errors import (
    LEASE_EXISTS,
    LEASE_TTL_TOO_LARGE,
    NO_LEADER,
    NO_SPACE,
    REQUEST_TOO_LARGE,
    SESSION_NOT_FOUND,
    TOO_MANY_REQUESTS,
    USER_EMPTY,
    EtcdError,
    EtcdErrorKind,
    limit_reached,
)
from minik8s.store.raft import errors as raft
from minik8s.store.raft.life import Admission, CallKind
from minik8s.store.services import request_validation, space_quota
from minik8s.store.services.callers import ANONYMOUS, Caller, CallerIdentifier, IdentifiedWrite
from minik8s.store.services.consensus_errors import convert_consensus_errors, to_etcd_error
from minik8s.store.services.lease_timers import LeaseTimers
from minik8s.store.services.response_headers import ResponseHeaderEncoder
from minik8s.store.services.service_config import ServiceConfig
from minik8s.store.services.watch import WatchHub
from minik8s.store.services.watch_stream import WatchStream
from minik8s.store.state import commands, key_permissions, long_reads, snapshot, txn
from minik8s.store.state import range as ranges
from minik8s.store.state.auth_store import READ
from minik8s.store.state.key_versions import FROM_KEY
from minik8s.store.state.state_machine import ApplyResult, StoreStateMachine
from minik8s.store.step_runner import StepRunner
from minik8s.store.steps import Steps, in_parts, is_large, join_steps, pause_after, sort_steps
from minik8s.wire.etcd import rpc_pb2

log = get_logger(__name__)

VERSION = "3.6.4"
"""The etcd release whose API this store supports. API servers read it to find out what the store can do."""

_T = TypeVar("_T")
_LEASE_TTL_MAX_S = 9_000_000_000
_UNPINNED_TXN_S = 0.02  # A read-only transaction that takes longer begins again, in steps.
_LONG_COMMAND_POLL_S = 0.002
_KEPT_BYTES_MAX = 64 << 20  # of the values that the puts in flight keep by `ignore_value`


class KvWatchLeaseService:
    """Implements etcd's KV, Watch and Lease calls on one member, and proposes commands for the other services."""

    def __init__(
        self,
        config: ServiceConfig,
        machine: StoreStateMachine,
        consensus: Consensus,
        *,
        clock: Clock,
        rng: random.Random,
    ) -> None:
        self.config = config
        self.machine = machine
        self.consensus = consensus
        self.clock = clock
        self.rng = rng
        self.life = consensus.life
        self.mvcc = machine.space.mvcc
        self.auth = machine.auth

        self.expiry = LeaseTimers(clock, lambda lease: machine.space.leases.checkpointed_age_s(lease))
        self.hub = WatchHub(self.mvcc)
        self.streams: set[WatchStream] = set()
        self.callers = CallerIdentifier(
            machine.auth,
            self.read_index,
            clock=clock,
            token_ttl_s=config.token_ttl_s,
            accepts_certificates=config.accepts_certificate_users,
        )
        self.step_runner = StepRunner(clock, duty=config.step_duty, activity=self.activity)
        self._headers = ResponseHeaderEncoder()

        self.pending = 0  # proposals in flight
        self.failed = 0  # proposals that failed, as far as is known
        self.comparisons = 0  # of this member's state with the others' that came to a result
        self.saw_release_without_sessions_s = -math.inf  # when a member last ran one, as far as this one knows
        self._call_count = 0
        self._kept_bytes_in_flight = 0

        machine.observers += [self.hub, self.expiry]
        machine.step_observers.append(self.expiry.command_continues)
        machine.token_observers.append(self.callers.token_issued)
        self.life.listeners.append(self._end_refused_streams)

    # KV

    async def range(self, request: bytes, caller: Caller = ANONYMOUS) -> bytes:
        decoded = protobuf_encoding.decode(rpc_pb2.RangeRequest, request)
        request_validation.check_range(decoded)
        if decoded.serializable:
            await self.admit(CallKind.LOCAL_READ)
        else:
            await self.read_index()
        if decoded.range_end and self._must_wait_for_turn(decoded.key, decoded.range_end):
            await self._wait_for_first_step()
        if self.auth.is_enabled:
            await self.check_read(caller, decoded.key, decoded.range_end)
        self.machine.alarms.check_read()
        header = self._encode_header(self.mvcc.revision)
        if decoded.range_end:
            return await self.run_steps(long_reads.range_steps(self.mvcc, decoded, header))
        return header + ranges.execute_range(self.mvcc, decoded)

    async def put(self, request: bytes, caller: Caller = ANONYMOUS) -> bytes:
        decoded = protobuf_encoding.decode(rpc_pb2.PutRequest, request)
        request_validation.check_put(decoded)
        kept_keys = [decoded.key] if decoded.ignore_value else []
        result = await self._propose_puts(commands.PUT + request, caller, kept_keys)
        return self._encode_response(result)

    async def delete_range(self, request: bytes, caller: Caller = ANONYMOUS) -> bytes:
        decoded = protobuf_encoding.decode(rpc_pb2.DeleteRangeRequest, request)
        request_validation.check_delete_range(decoded)
        result = await self.propose(commands.DELETE_RANGE + request, caller)
        return await self.encode_large_response(result)

    async def txn(self, request: bytes, caller: Caller = ANONYMOUS) -> bytes:
        decoded = protobuf_encoding.decode(rpc_pb2.TxnRequest, request)
        request_validation.check_txn(decoded, self.config.operations_max)
        if txn.is_read_only(decoded):
            result = await self._read_only_txn(decoded, caller)
        else:
            result = await self._propose_puts(commands.TXN + request, caller, txn.kept_value_keys(decoded))
        return await self.encode_large_response(result)

    async def compact(self, request: rpc_pb2.CompactionRequest) -> rpc_pb2.CompactionResponse:
        result = await self.propose(commands.COMPACT + request.SerializeToString())
        await self.purge_compacted()
        return rpc_pb2.CompactionResponse(header=self.response_header(result.revision))

    async def _read_only_txn(self, request: rpc_pb2.TxnRequest, caller: Caller) -> ApplyResult:
        if txn.is_serializable(request):
            await self.admit(CallKind.LOCAL_READ)
        else:
            await self.read_index()
        if self._must_wait_for_turn(b"", FROM_KEY):
            await self._wait_for_first_step()
        if self.auth.is_enabled:
            user = await self.callers.user_of(caller)
            key_permissions.check_txn(self.auth, user, request)
        self.machine.alarms.check_read()
        revision = self.mvcc.revision
        body = await self._execute_read_only_txn(request)
        return ApplyResult(revision, body)

    # Consensus: every linearizable read waits for a read index, and every write is proposed.

    async def read_index(self) -> None:
        """Wait until this member has applied all earlier writes. Raises EtcdError."""
        await self.admit(CallKind.CURRENT)
        try:
            await self.consensus.read_index()
        except raft.RaftError as error:
            raise to_etcd_error(error) from error

    async def propose(self, command: bytes, caller: Caller | None = None) -> ApplyResult:
        """Apply `command` on every member, for a caller or for this member itself.

        Raises EtcdError, from the state machine or from consensus.
        """
        await self.admit(CallKind.CURRENT)
        user = ANONYMOUS
        if self.auth.is_enabled and caller is not None:
            user = await self.callers.user_of(caller)
            self.auth.check_authenticated(user)
        await self._check_limits(command, caller)

        write = caller if isinstance(caller, IdentifiedWrite) else None
        wrapped = commands.with_id(write.id, command) if write else command
        if user:
            wrapped = commands.as_user(user, wrapped)
        self.pending += 1
        try:
            result: object = await self.consensus.propose(wrapped)
        except raft.RaftError as error:
            self.failed += 1
            raise to_etcd_error(error) from error
        finally:
            self.pending -= 1

        if isinstance(result, ApplyResult):
            return result
        assert isinstance(result, EtcdError)
        if result.kind == USER_EMPTY and not user and self.auth.is_enabled:
            # Authentication was enabled while the command was on its way. It had no effect, and now needs its user.
            return await KvWatchLeaseService.propose(self, command, caller or ANONYMOUS)
        if write:
            write.has_failed_in_log = True
        # Raise a new exception: several callers may have the same value.
        raise EtcdError(result.kind)

    async def _check_limits(self, command: bytes, caller: Caller | None) -> None:
        """Raise EtcdError for a command that must not reach the log."""
        if caller is not None and len(command) > self.config.request_bytes_max:
            raise EtcdError(REQUEST_TOO_LARGE)
        if isinstance(caller, IdentifiedWrite) and not self.machine.sessions.head.incarnation:
            await self._require_sessions()
        if self.pending >= self.config.pending_max:
            raise EtcdError(TOO_MANY_REQUESTS)
        if space_quota.is_exceeded_by(command, self.config, self.mvcc):
            await space_quota.raise_alarm(self.config, self.machine, self.propose)
            raise EtcdError(NO_SPACE)

    async def _require_sessions(self) -> None:
        """Before the first session, a member may run a release that would stop at a command with an id."""
        await self.read_index()
        if not self.machine.sessions.head.incarnation:
            raise EtcdError(SESSION_NOT_FOUND)

    async def _propose_puts(self, command: bytes, caller: Caller, kept_keys: list[bytes]) -> ApplyResult:
        """Limit the kept values in flight. Each is copied, so many tiny requests could overrun the quota by far."""
        if not kept_keys:
            return await self.propose(command, caller)
        if self._kept_bytes_in_flight > _KEPT_BYTES_MAX:
            raise EtcdError(TOO_MANY_REQUESTS)
        kept_records = [self.mvcc.get(key) for key in kept_keys]
        size_bytes = sum(len(record.framed) for record in kept_records if record)
        self._kept_bytes_in_flight += size_bytes
        try:
            return await self.propose(command, caller)
        finally:
            self._kept_bytes_in_flight -= size_bytes

    # Watch

    def open_watch_stream(self) -> WatchStream:
        """Open a stream, which must be closed with `close_watch_stream`."""
        stream = WatchStream(
            self.hub, self._encode_header, fragment_bytes=self.config.request_bytes_max, pause=self.step_runner.pause
        )
        self.streams.add(stream)
        self._end_refused_streams()
        return stream

    def check_room_for_watcher(self) -> None:
        """Raise EtcdError if this member has reached its limit of watchers."""
        if self.hub.watcher_count >= self.config.watchers_max:
            raise limit_reached("watchers", self.config.watchers_max)

    def close_watch_stream(self, stream: WatchStream) -> None:
        stream.close()
        self.streams.discard(stream)

    def _end_refused_streams(self) -> None:
        if self.life.abilities.local_read is Admission.NO:
            for stream in self.streams:
                stream.fail(self.refusal())

    # Lease

    async def lease_grant(
        self, request: rpc_pb2.LeaseGrantRequest, caller: Caller = ANONYMOUS
    ) -> rpc_pb2.LeaseGrantResponse:
        """Grant a lease. The server decides who may do so, and `caller` matters only if the write has an id."""
        self.machine.alarms.check_command(commands.LEASE_GRANT, b"")
        if request.TTL > _LEASE_TTL_MAX_S:
            raise EtcdError(LEASE_TTL_TOO_LARGE)
        # Logged directly behind a revocation, the new lease could be ended by an expiry that means the old one.
        if request.ID:
            await self.read_index()
            if self.machine.space.leases.find(request.ID):
                raise EtcdError(LEASE_EXISTS)
        if len(self.machine.space.leases) >= self.config.leases_max:
            raise limit_reached("leases", self.config.leases_max)
        grant = rpc_pb2.LeaseGrantRequest(
            ID=request.ID or self._new_lease_id(), TTL=max(request.TTL, self.config.lease_ttl_min_s)
        )
        owner = caller if isinstance(caller, IdentifiedWrite) else None
        result = await self.propose(commands.LEASE_GRANT + grant.SerializeToString(), owner)
        return rpc_pb2.LeaseGrantResponse.FromString(self._encode_response(result))

    async def lease_revoke(
        self, request: rpc_pb2.LeaseRevokeRequest, caller: Caller = ANONYMOUS
    ) -> rpc_pb2.LeaseRevokeResponse:
        result = await self.propose(commands.LEASE_REVOKE + request.SerializeToString(), caller)
        return rpc_pb2.LeaseRevokeResponse(header=self.response_header(result.revision))

    async def lease_keep_alive(
        self, request: rpc_pb2.LeaseKeepAliveRequest, caller: Caller = ANONYMOUS
    ) -> rpc_pb2.LeaseKeepAliveResponse:
        """Renew a lease through the log, so that any member can do it, and an old leader cannot miss it."""
        result = await self.propose(commands.LEASE_RENEW + request.SerializeToString(), caller)
        return rpc_pb2.LeaseKeepAliveResponse.FromString(self._encode_response(result))

    async def lease_time_to_live(
        self, request: rpc_pb2.LeaseTimeToLiveRequest, caller: Caller = ANONYMOUS
    ) -> rpc_pb2.LeaseTimeToLiveResponse:
        await self.read_index()
        user = await self.callers.user_of(caller)
        if request.keys:
            await self._wait_for_keys_of_leases()
        leases = self.machine.space.leases
        self.auth.check_authenticated(user)
        response = rpc_pb2.LeaseTimeToLiveResponse(
            header=self.response_header(self.mvcc.revision), ID=request.ID, TTL=-1
        )
        if lease := leases.find(request.ID):
            # After a restart, this member's timer may have started long after the lease.
            remaining_s = min(self.expiry.remaining_s(lease.id), lease.ttl_s - leases.checkpointed_age_s(lease))
            # -1 means gone. A lease whose timer has run out lives on if it is renewed, or the leader changes.
            response.TTL = max(int(remaining_s), 0)
            response.grantedTTL = lease.ttl_s
            if request.keys:
                keys = list(lease.keys)
                await self.run_steps(self.auth.check_keys_steps(user, READ, keys))
                await self.run_steps(_add_keys(response, keys))
        return response

    async def lease_leases(
        self, request: rpc_pb2.LeaseLeasesRequest, caller: Caller = ANONYMOUS
    ) -> rpc_pb2.LeaseLeasesResponse:
        await self.read_index()
        user = ANONYMOUS
        keys: list[bytes] = []
        if self.auth.is_enabled:
            user = await self.callers.user_of(caller)
            await self._wait_for_keys_of_leases()
            for lease in self.machine.space.leases:
                keys += lease.keys
        response = rpc_pb2.LeaseLeasesResponse(header=self.response_header(self.mvcc.revision))
        lease_ids = [lease.id for lease in self.machine.space.leases]
        await self.run_steps(self.auth.check_keys_steps(user, READ, keys))
        await self.run_steps(_add_leases(response, lease_ids))
        return response

    def _new_lease_id(self) -> int:
        return self.rng.getrandbits(62) + 1

    # Whether this member answers a call

    async def admit(self, kind: CallKind) -> None:
        """Wait until this member may answer a call of this kind. Raises EtcdError."""
        self._call_count += 1
        if not self.life.answers(kind):
            try:
                await self.life.admit(kind)
            except raft.MemberUnavailable as error:
                raise self.refusal() from error

    def refusal(self) -> EtcdError:
        """Return the error for a call that this member may not answer. Its code makes clients try another member."""
        if self.consensus.leader or self.life.facts.damage:
            return EtcdError(EtcdErrorKind("UNAVAILABLE", f"minik8s store: {self.life.why_not_ready()}"))
        return EtcdError(NO_LEADER)

    async def check_read(self, caller: Caller, key: bytes, range_end: bytes) -> None:
        """Raise EtcdError unless the caller may read a range of keys."""
        await self.admit(CallKind.LOCAL_READ)
        self.auth.check_access(await self.callers.user_of(caller), READ, key, range_end)

    def require_leader(self) -> None:
        """Raise EtcdError if there is no leader. For calls with the metadata `hasleader`."""
        if not self.consensus.leader:
            raise EtcdError(NO_LEADER)

    # Members

    @property
    def leader_id(self) -> int:
        """The leader's id; 0 if there is none."""
        if self.consensus.is_leader:
            return self.config.member_id
        return self.member_by_name(self.consensus.leader).ID if self.consensus.leader else 0

    @property
    def is_learner(self) -> bool:
        """Whether this member has no vote: not yet, or not any more."""
        _, is_learner = self.consensus.configuration.get(self.consensus.name, (None, True))
        return is_learner

    def member_by_name(self, name: str) -> rpc_pb2.Member:
        """Return what is known of a member by its name in Raft; an empty message if nothing is."""
        for member in self.machine.members.values():
            if member.name == name:
                return member
        return self.config.members.get(name) or rpc_pb2.Member()

    def member_name(self, member_id: int) -> str | None:
        """Return the name of a member in Raft, or None if there is no such member."""
        for name in self.consensus.configuration:
            if member_id == self.member_by_name(name).ID:
                return name
        return None

    def corrupt_members(self) -> dict[int, rpc_pb2.Member]:
        """Return the members whose state differs from that of the majority, by id."""
        members = map(self.member_by_name, self.consensus.configuration)
        return {member.ID: member for member in members if member.isCorrupt}

    def list_alarms(self, kind: int = rpc_pb2.NONE) -> list[rpc_pb2.AlarmMember]:
        """Return the alarms of one kind as clients see them; with NONE, all alarms."""
        return self.machine.alarms.list_alarms(kind, self.corrupt_members())

    def members_of_older_releases(
        self, state_format: int = snapshot.FORMAT, *, with_this_one: bool = False
    ) -> list[str]:
        """Return the names of the members that last ran a release which cannot apply the commands of a format.

        This member counts only `with_this_one`, and only until it has published its new format.
        """
        names = (name for name in self.consensus.configuration if with_this_one or name != self.consensus.name)
        members = map(self.member_by_name, names)
        return sorted(member.name for member in members if member.clientURLs and member.stateFormat < state_format)

    async def transfer_leadership(self, name: str) -> None:
        """Transfer leadership to another member. Raises EtcdError."""
        with convert_consensus_errors():
            await self.consensus.transfer_leadership(name)

    # Responses

    @property
    def cluster_id(self) -> int:
        """The id that the cluster was created with. A member that joined later would compute another one."""
        return self.machine.cluster_id or self.config.cluster_id

    def response_header(self, revision: int) -> rpc_pb2.ResponseHeader:
        """Create the header of a response. With revision 0 it has no revision, as in cluster calls."""
        return rpc_pb2.ResponseHeader(
            cluster_id=self.cluster_id,
            member_id=self.config.member_id,
            revision=revision,
            raft_term=self.consensus.term,
        )

    def _encode_header(self, revision: int) -> bytes:
        """Encode the header as the first field of a response."""
        return self._headers.encode(self.cluster_id, self.config.member_id, revision, self.consensus.term)

    def _encode_response(self, result: ApplyResult) -> bytes:
        return self._encode_header(result.revision) + result.body

    async def encode_large_response(self, result: ApplyResult) -> bytes:
        if not is_large(len(result.body)):
            return self._encode_response(result)
        return await self.run_steps(join_steps([self._encode_header(result.revision), result.body]))

    # Long work, in steps

    async def purge_compacted(self) -> None:
        """Delete the versions that are compacted, in steps between which requests are served."""
        await self.run_steps(self.mvcc.purge_steps())

    async def run_steps(self, steps: Steps[_T]) -> _T:
        """Run the first step at once, and give way to other requests between the further ones."""
        return await self.step_runner.run(steps)

    def activity(self) -> int:
        """Return a number that changes with each call to this member, and with each write to any member."""
        return self._call_count + self.consensus.last_index

    def _must_wait_for_turn(self, key: bytes, range_end: bytes) -> bool:
        return self.step_runner.is_busy() and long_reads.may_be_long(self.mvcc, key, range_end)

    async def _wait_for_first_step(self) -> None:
        """Wait for a turn. The first step of a read is its longest, so those of many must not run together."""
        await self.step_runner.pause()
        await self.admit(CallKind.LOCAL_READ)

    async def _wait_for_keys_of_leases(self) -> None:
        """Wait for the end of a long command. The lists of a lease's keys have no versions that could hide it."""
        while self.mvcc.hides_pending:  # noqa: ASYNC110  The state is pure, and has no events.
            await sleep(_LONG_COMMAND_POLL_S)

    async def _execute_read_only_txn(self, request: rpc_pb2.TxnRequest) -> bytes:
        """Try a read-only transaction without a pause first, as pinning all keys takes longer than most do."""
        deadline_s = self.clock.monotonic_s() + _UNPINNED_TXN_S
        with closing(txn.txn_steps(self.machine.space, self.mvcc, request)) as steps:
            try:
                while self.clock.monotonic_s() < deadline_s:
                    next(steps)
            except StopIteration as end:
                return cast(bytes, end.value)
        return await self.run_steps(txn.read_only_txn_steps(self.machine.space, request))


def _add_keys(response: rpc_pb2.LeaseTimeToLiveResponse, keys: list[bytes]) -> Steps[None]:
    sorted_keys = yield from sort_steps(keys)
    for part in in_parts(sorted_keys):
        response.keys.extend(part)
        yield from pause_after(part)


def _add_leases(response: rpc_pb2.LeaseLeasesResponse, lease_ids: list[int]) -> Steps[None]:
    for part in in_parts(lease_ids):
        response.leases.extend([rpc_pb2.LeaseStatus(ID=lease_id) for lease_id in part])
        yield from pause_after(part)
