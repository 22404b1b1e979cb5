"""The digest of a state depends on its contents alone, and is computed in small steps."""

import random

import pytest

from minik8s.store.state import commands
from minik8s.store.state.digest import METHOD, digest_steps
from minik8s.store.state.state_machine import StoreStateMachine
from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.store.state.machines import compact, delete, machine_after, mvcc_from, put


def test_digest_ignores_snapshots_the_pace_of_compactions_and_later_commands():
    rng = random.Random(1)
    slow, restored = StoreStateMachine(), StoreStateMachine()
    slow.space.mvcc.purge_compacted = lambda: True
    pinned, expected = [], []
    for _ in range(600):
        key, revision = bytes([rng.randint(1, 6)]), slow.space.mvcc.revision - rng.randrange(4)
        command = rng.choice([put(key), put(key, b"v"), delete(key), delete(key, b"\0"), compact(revision)])
        slow.apply(command)
        restored.apply(command)
        if rng.random() < 0.1:
            restored.restore(slow.snapshot())
        pinned.append((digest_steps(slow), digest_steps(restored)))
        expected.append((sum(digest_steps(restored)),) * 2)
    assert [(sum(one), sum(other)) for one, other in pinned] == expected


def test_digest_covers_values_history_leases_and_roles():
    lease = commands.LEASE_GRANT + rpc.LeaseGrantRequest(ID=1, TTL=5).SerializeToString()
    role = commands.auth_command("RoleAdd", rpc.AuthRoleAddRequest(name="r").SerializeToString())
    logs = [[], [lease], [role]]
    for value in (b"1", b"2"):
        logs += [[put(b"a", value), put(b"a")], [put(b"a", value), put(b"b"), compact(3)]]
    assert len({sum(digest_steps(machine_after(*log))) for log in logs}) == len(logs)


def test_digest_of_method_1_never_changes():
    assert METHOD == 1
    assert sum(digest_steps(machine_after(put(b"a", b"1"), put(b"b"), delete(b"b"), compact(3)))) == 8997513947


@pytest.mark.parametrize(("keys", "value_bytes"), [(10_000, 0), (5, 1 << 20)])
def test_many_or_large_keys_take_many_steps(keys, value_bytes):
    machine = machine_after(*(put(b"%d" % number, bytes(value_bytes)) for number in range(keys)))
    assert len(list(filter(None, digest_steps(machine)))) >= 5


def test_digest_does_not_depend_on_where_its_steps_end():
    log = [put(b"a", bytes(2 << 20)), put(b"b"), put(b"c"), compact(4)]
    machine = machine_after(*log)
    pin = machine.space.mvcc.snapshot()
    reordered = StoreStateMachine()
    reordered.space.mvcc = mvcc_from(pin, reversed(list(pin.older_versions())))
    assert sum(digest_steps(reordered)) == sum(digest_steps(machine))
