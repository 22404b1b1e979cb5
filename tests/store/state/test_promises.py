"""What holds for every command of the log, and for an operation wherever it stands in a transaction."""

import itertools
import operator

import pytest

from minik8s.store import errors
from minik8s.store.state import commands, txn
from minik8s.store.state.auth_store import READ, READWRITE, WRITE
from minik8s.store.state.digest import digest_steps
from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.store.state import operations
from tests.store.state.machines import (
    ADD_USERS,
    ENABLE_AUTH,
    alarm,
    auth,
    compact,
    delete,
    grant,
    machine_after,
    open_session,
    permit,
    publish,
    put,
    refusal,
    renew,
    revoke,
    summary,
    transaction,
)
from tests.store.state.operations import execute_txn, in_every_place

HISTORY = (
    *(grant(7, 100), grant(8), put(b"a", b"1", 7), put(b"b", b"2", 8), put(b"c"), put(b"a", b"3", 7), delete(b"c")),
    *(compact(3), *ADD_USERS, permit(READWRITE, b"a"), commands.as_user("root", open_session(1))),
)
COMMANDS = [
    *(put(key, b"new", lease) for key in (b"a", b"c") for lease in (0, 8, 99)),
    *(delete(b"a"), delete(b"a", b"\0"), compact(6), compact(99), grant(7), grant(9), renew(7), revoke(7)),
    transaction(operations.delete("b"), operations.put("a", ignore_lease=True)),
    transaction(operations.delete("a"), operations.get("b", revision=2)),
    commands.expire_lease_command(commands.LeaseExpiration(0, 7, 0)),
    commands.restart_lease_timers_command(2),
    commands.lease_checkpoint_command(0),
    commands.set_cluster_id_command(5),
    commands.issue_token_command(commands.IssuedToken(b"digest", "alice", 1, 0)),
    commands.session_tick_command(0),
    commands.refusal_command(errors.NO_SPACE),
    *(publish(ID=2, name="b"), alarm("ACTIVATE"), alarm("ACTIVATE", rpc.CORRUPT), open_session(2, sessions_max=1)),
    *(ENABLE_AUTH, auth("AuthDisable"), auth("UserDelete", name="root"), auth("RoleDelete", role="team")),
    auth("UserChangePassword", name="alice", hashedPassword="new"),
]


def with_id(command):
    return commands.as_user("root", commands.with_id(commands.WriteId(1, 1, 0), command))


def outcome(machine, command):
    result = machine.apply(command)
    return getattr(result, "kind", result)


def test_each_kind_of_command_has_a_case():
    kinds = {value for name, value in vars(commands).items() if name.isupper() and isinstance(value, bytes)}
    assert {command[:1] for command in COMMANDS} == kinds - {commands.AS_USER, commands.WITH_ID}


def test_member_with_a_snapshot_continues_as_one_that_has_applied_the_log():
    restored = machine_after()  # It keeps the state of the previous case, which the snapshot has to replace.
    for first, second in itertools.product(COMMANDS, repeat=2):
        machine = machine_after(*HISTORY)
        machine.apply(first if first[:1] in (commands.OPEN_SESSION, commands.AUTH) else with_id(first))
        before, chunks = summary(machine), machine.snapshot()
        result = outcome(machine, commands.as_user("alice", second))
        restored.restore(chunks)
        assert summary(restored) == before, (first, second)
        assert outcome(restored, commands.as_user("alice", second)) == result, (first, second)
        assert summary(restored) == summary(machine), (first, second)
        assert sum(digest_steps(restored)) == sum(digest_steps(machine)), (first, second)
        if isinstance(result, errors.EtcdErrorKind):
            assert summary(machine) == before, "a refused command changes nothing"


def test_repeated_write_gets_its_first_outcome_whatever_has_happened_since():
    kinds = (commands.PUT, commands.DELETE_RANGE, commands.TXN, commands.LEASE_GRANT, commands.LEASE_REVOKE)
    writes = [command for command in COMMANDS if command[:1] in kinds]
    for write, other in itertools.product(writes, [put(b"c"), grant(99), alarm("ACTIVATE", rpc.CORRUPT), ENABLE_AUTH]):
        machine = machine_after(*HISTORY)
        first = outcome(machine, with_id(write))
        machine.apply(other)
        before = summary(machine)
        assert (outcome(machine, with_id(write)), summary(machine)) == (first, before), (write, other)


def test_digest_differs_with_each_part_of_a_lease_and_a_session():
    refused = with_id(commands.refusal_command(errors.NO_SPACE))
    others = [grant(9, 5), grant(9, 6), grant(10, 5), open_session(2), refused, commands.session_tick_command(0)]
    digests = {sum(digest_steps(machine_after(*HISTORY)))}
    for command in others:
        machine = machine_after(*HISTORY)
        machine.apply(command)
        digests.add(sum(digest_steps(machine)))
    assert len(digests) == len(others) + 1


@pytest.mark.parametrize(
    ("operation", "error"),
    [
        (operations.put("x", lease=99), errors.LEASE_NOT_FOUND),
        (operations.put("c", ignore_value=True), errors.KEY_NOT_FOUND),
        (operations.put("c", ignore_lease=True), errors.KEY_NOT_FOUND),
        (operations.get("a", revision=7), errors.FUTURE_REVISION),
        (operations.get("a", revision=2), errors.COMPACTED),
        (operations.get("a", range_end=b"z", revision=2, count_only=True), errors.COMPACTED),
    ],
)
def test_operation_that_fails_leaves_nothing_of_its_transaction(operation, error):
    machine = machine_after(*HISTORY)
    before = summary(machine)
    for request in in_every_place(operations.delete("b"), operations.put("a"), operation):
        assert refusal(machine, commands.TXN + request.SerializeToString()) == error
        assert summary(machine) == before


@pytest.mark.parametrize(
    "operation",
    [
        operations.put("read"),
        operations.put("write", prev_kv=True),
        operations.put("a", lease=8),
        operations.delete("read"),
        operations.delete("a", "c"),
        operations.delete("w", "x", prev_kv=True),
        operations.get("write"),
        operations.get("a", range_end=b"c"),
        operations.nested(compare=[rpc.Compare(key=b"write")]),
        operations.nested(compare=[rpc.Compare(key=b"a", range_end=b"c")]),
    ],
)
def test_operation_needs_the_permissions_for_all_its_keys_alone_and_in_any_transaction(operation):
    machine = machine_after(*HISTORY, permit(READ, b"read"), permit(READ, b"w"), permit(WRITE, b"w", b"x"), ENABLE_AUTH)
    permitted = operations.nested([operations.put("w", lease=7)])
    log = [commands.TXN + request.SerializeToString() for request in in_every_place(permitted, operation, permitted)]
    ((field, request),) = operation.ListFields()
    if kind := {"request_put": commands.PUT, "request_delete_range": commands.DELETE_RANGE}.get(field.name):
        log.append(kind + request.SerializeToString())
    assert {refusal(machine, command, "alice") for command in log} == {errors.PERMISSION_DENIED}
    assert refusal(machine, transaction(permitted), "alice") is None


def test_operation_at_any_nesting_decides_if_a_txn_is_serializable_read_only_or_over_quota():
    local = operations.get("a", serializable=True)
    full = machine_after(alarm("ACTIVATE"))
    for operation in (local, operations.get("a"), operations.delete("a"), operations.put("a")):
        for request in in_every_place(local, operation, local):
            assert txn.is_serializable(request) is (operation is local)
            assert txn.is_read_only(request) is operation.HasField("request_range")
            assert bool(refusal(full, commands.TXN + request.SerializeToString())) is operation.HasField("request_put")


def test_each_comparison_reads_its_own_field_of_every_key_in_its_range():
    space = machine_after(*HISTORY, put(b"a", b"4", 7), put(b"a", b"4", 7)).space
    fields = {"VERSION": "version", "CREATE": "create_revision", "MOD": "mod_revision", "LEASE": "lease"}
    results = {"EQUAL": operator.eq, "NOT_EQUAL": operator.ne, "LESS": operator.lt, "GREATER": operator.gt}
    ranges = [(b"a", b""), (b"a", b"\0"), (b"c", b""), (b"c", b"z")]
    for target, result, (key, end), number in itertools.product([*fields, "VALUE"], results, ranges, range(10)):
        field, value = (fields[target], number) if target in fields else ("value", b"%d" % number)
        actual = [getattr(record, field) for record in space.mvcc.range(key, end)[0]]
        expected = bool(actual or target in fields) and all(results[result](each, value) for each in actual or [0])
        request = rpc.TxnRequest(
            compare=[{"key": key, "range_end": end, "target": target, "result": result, field: value}]
        )
        assert rpc.TxnResponse.FromString(execute_txn(space, request)).succeeded is expected, request
