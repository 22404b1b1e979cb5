"""Which permissions each command needs."""

import pytest

from minik8s.store.errors import PERMISSION_DENIED
from minik8s.store.state.auth_store import READ, READWRITE, WRITE
from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.store.state import operations
from tests.store.state.machines import (
    ADD_USERS,
    ENABLE_AUTH,
    auth,
    delete,
    grant,
    machine_after,
    permit,
    put,
    refusal,
    renew,
    revoke,
    transaction,
)

NEEDS = {
    "put": (put(b"a"), WRITE),
    "put with the lease of the key": (put(b"own", lease=7), WRITE),
    "deletion": (delete(b"a"), WRITE),
    "renewal": (renew(7), WRITE),
    "revocation": (revoke(7), WRITE),
    "comparison": (transaction(compare=[operations.compare("a", rpc.Compare.MOD)]), READ),
    "read": (transaction(operations.get("a")), READ),
    "branch not taken": (transaction(failure=[operations.put("a")]), WRITE),
    "nested deletion": (transaction(operations.nested([operations.delete("a")])), WRITE),
    "put with prev_kv": (transaction(operations.put("a", prev_kv=True)), READWRITE),
    "deletion with prev_kv": (transaction(operations.delete("a", prev_kv=True)), READWRITE),
}


@pytest.mark.parametrize(("command", "needed"), NEEDS.values(), ids=NEEDS)
def test_command_needs_access_to_the_key_that_it_could_read_or_write_unless_root_sends_it(command, needed):
    log = (grant(7), put(b"a", lease=7), *ADD_USERS, permit(READWRITE, b"own"))
    for access in (READ, WRITE, READWRITE):
        machine = machine_after(*log, permit(access, b"a"), ENABLE_AUTH)
        assert refusal(machine, command, "alice") == (None if access in (needed, READWRITE) else PERMISSION_DENIED)
    machine = machine_after(*log, ENABLE_AUTH)
    assert refusal(machine, command, "unknown") == PERMISSION_DENIED
    assert refusal(machine, command, "root") is None


def test_only_a_user_with_the_root_role_may_change_users():
    machine, add_bob = machine_after(*ADD_USERS, ENABLE_AUTH), auth("UserAdd", name="bob")
    assert refusal(machine, add_bob, "alice") == PERMISSION_DENIED
    assert refusal(machine, auth("UserGrantRole", user="alice", role="root"), "root") is None
    assert refusal(machine, add_bob, "alice") is None
