"""Which writes a session recognizes, when it ends, and which responses it keeps."""

import pytest

from minik8s.store import errors
from minik8s.store.state import commands
from minik8s.store.state.auth_store import WRITE
from minik8s.store.state.sessions import IDLE_TICKS_MAX, SMALL_RESPONSE_BYTES, SessionTableHead, WriteSession
from tests.store.state import operations
from tests.store.state.machines import (
    ADD_USERS,
    ENABLE_AUTH,
    auth,
    grant,
    machine_after,
    open_session,
    permit,
    put,
    refusal,
    restored,
    transaction,
)

PUT = transaction(operations.put("a"))


def write(session_id=1, number=1, checksum=0, command=PUT):
    return commands.with_id(commands.WriteId(session_id, number, checksum), command)


def session_ids(machine):
    return [session.id for session in machine.sessions.pin()]


def machine_with_responses(sizes):
    """The sessions from 1 on have responses of these sizes, and the large ones share 8000 bytes."""
    machine = machine_after()
    for session_id, size_bytes in enumerate(sizes, 1):
        machine.apply(open_session(session_id, bytes_max=8000))
        machine.sessions.record(commands.WriteId(session_id, 1, 0), 1, bytes(size_bytes), None)
    return machine


def test_repeated_write_gets_its_first_result_even_if_the_session_was_opened_again():
    machine = machine_after(open_session(1))
    first = machine.apply(write())
    machine.apply(put(b"b"))
    machine.apply(open_session(1))
    assert machine.apply(write()) == first == machine_after().apply(PUT)
    assert machine.space.mvcc.revision == 3


@pytest.mark.parametrize(
    ("first", "error"),
    [(put(b"a", lease=7), errors.LEASE_NOT_FOUND), (commands.refusal_command(errors.NO_SPACE), errors.NO_SPACE)],
)
def test_repeated_write_gets_its_first_error_although_it_would_now_succeed(first, error):
    machine = machine_after(open_session(1))
    assert refusal(machine, write(command=first)) == error
    assert machine.sessions.pin() == [WriteSession(id=1, user="", used_at_tick=0, number=1, error=error)]
    machine.apply(grant(7))
    assert refusal(machine, write(command=put(b"a", lease=7))) == error


@pytest.mark.parametrize(
    ("command", "error"),
    [
        (write(number=3), None),
        (write(number=1), errors.WRITE_SUPERSEDED),
        (write(number=2, checksum=1), errors.WRITE_ID_REUSED),
        (write(session_id=2), errors.SESSION_NOT_FOUND),
    ],
)
def test_write_is_applied_only_with_a_higher_number_in_a_known_session(command, error):
    machine = machine_after(open_session(1), write(number=2))
    assert refusal(machine, command) == error
    assert machine.space.mvcc.revision == (2 if error else 3)


def test_session_belongs_to_its_user_while_authentication_is_enabled():
    machine = machine_after(*ADD_USERS, permit(WRITE, b"a"), ENABLE_AUTH, commands.as_user("alice", open_session(1)))
    assert refusal(machine, open_session(2)) == errors.USER_EMPTY
    outcomes = [refusal(machine, write(), user) for user in ("alice", "root", "")]
    assert outcomes == [None, errors.SESSION_NOT_FOUND, errors.USER_EMPTY]
    assert refusal(machine, auth("AuthDisable"), "root") is None
    assert refusal(machine, write()) is None


@pytest.mark.parametrize(("call", "left"), [("UserDelete", [2]), ("UserChangePassword", [1, 2])])
def test_only_the_deletion_of_a_user_ends_the_sessions_of_that_user(call, left):
    openings = [commands.as_user("alice", open_session(1)), commands.as_user("root", open_session(2))]
    assert session_ids(machine_after(*ADD_USERS, *openings, auth(call, name="alice"))) == left


def test_first_session_sets_the_incarnation_and_the_last_one_sets_the_limits():
    last = open_session(3, incarnation=6, sessions_max=2, bytes_max=9000)
    machine = machine_after(open_session(1, incarnation=5), open_session(2), write(1), last)
    assert machine.sessions.head == SessionTableHead(incarnation=5, large_responses_bytes_max=9000)
    assert session_ids(machine) == [1, 3]


def test_tick_that_two_leaders_have_proposed_counts_once():
    assert machine_after(*map(commands.session_tick_command, (0, 1, 1, 0))).sessions.head.ticks == 2


@pytest.mark.parametrize(("further_ticks", "left"), [(0, [2, 1, 3]), (1, [1, 3]), (2, [])])
def test_session_ends_when_it_has_been_idle_for_too_many_ticks(further_ticks, left):
    first, *later = map(commands.session_tick_command, range(IDLE_TICKS_MAX + further_ticks))
    machine = machine_after(open_session(1), open_session(2), first, write(1), open_session(3), *later)
    assert session_ids(machine) == left


@pytest.mark.parametrize(
    ("sizes", "forgotten_ids", "large_bytes"),
    [
        ([SMALL_RESPONSE_BYTES, SMALL_RESPONSE_BYTES + 1], [], SMALL_RESPONSE_BYTES + 1),
        ([1000] * 8, [], 8000),
        ([10, 500, 500, *[1000] * 8], [2, 3], 8000),
        ([1000, 4000], [2], 1000),
    ],
    ids=["small", "full", "oldest large ones go", "too large"],
)
def test_large_responses_share_a_limit_also_after_a_snapshot(sizes, forgotten_ids, large_bytes):
    original = machine_with_responses(sizes)
    expected = dict.fromkeys(range(1, len(sizes) + 1)) | dict.fromkeys(forgotten_ids, errors.RESPONSE_FORGOTTEN)
    for machine in (original, restored(original.snapshot())):
        assert {session_id: refusal(machine, write(session_id)) for session_id in expected} == expected
        assert machine.sessions.large_responses_bytes == large_bytes


def test_room_of_a_large_response_is_freed_by_the_next_write_or_the_end_of_its_session():
    machine = machine_with_responses([500, 700])
    machine.apply(write(1, number=2))
    assert machine.sessions.large_responses_bytes == 700
    machine.apply(open_session(3, sessions_max=1))
    assert machine.sessions.large_responses_bytes == 0
