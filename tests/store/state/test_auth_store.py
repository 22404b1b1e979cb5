"""Users and roles: which changes are refused, what the others do, and which keys a user may then read or write."""

import copy

import pytest

from minik8s.store import errors
from minik8s.store.state import commands
from minik8s.store.state.auth_store import READ, READWRITE, WRITE, KeyPermission
from minik8s.store.state.key_versions import FROM_KEY
from minik8s.store.steps import finish
from tests.store.state.machines import ADD_USERS, ENABLE_AUTH, auth, delete, machine_after, permit, put, refusal

NEW_PASSWORD = auth("UserChangePassword", name="alice", hashedPassword="new")
REVOCATIONS = {
    "user": auth("UserDelete", name="alice"),
    "role": auth("RoleDelete", role="team"),
    "grant": auth("UserRevokeRole", name="alice", role="team"),
    "permission": auth("RoleRevokePermission", role="team", key=b"a"),
    "access": permit(READ, b"a"),
}


@pytest.mark.parametrize(
    ("change", "error"),
    [
        (auth("UserAdd"), errors.USER_EMPTY),
        (auth("UserAdd", name="alice"), errors.USER_EXISTS),
        (auth("UserDelete", name="bob"), errors.USER_NOT_FOUND),
        (auth("UserChangePassword", name="bob"), errors.USER_NOT_FOUND),
        (auth("UserGrantRole", user="bob", role="other"), errors.USER_NOT_FOUND),
        (auth("UserGrantRole", user="alice", role="other"), errors.ROLE_NOT_FOUND),
        (auth("UserGrantRole", user="alice", role="team"), None),
        (auth("UserRevokeRole", name="alice", role="root"), errors.ROLE_NOT_GRANTED),
        (auth("RoleAdd"), errors.ROLE_EMPTY),
        (auth("RoleAdd", name="team"), errors.ROLE_EXISTS),
        (auth("RoleDelete", role="other"), errors.ROLE_NOT_FOUND),
        (auth("RoleGrantPermission", name="team"), errors.PERMISSION_NOT_GIVEN),
        (permit(READ, b""), errors.INVALID_AUTH_MANAGEMENT),
        (permit(READ, b"b", b"a"), errors.INVALID_AUTH_MANAGEMENT),
        (permit(READ, b"b", b"b"), errors.INVALID_AUTH_MANAGEMENT),
        (permit(READ, b"b", role="other"), errors.ROLE_NOT_FOUND),
        (auth("RoleRevokePermission", role="team", key=b"a", range_end=b"b"), errors.PERMISSION_NOT_GRANTED),
        (ENABLE_AUTH, None),
    ],
)
def test_invalid_or_needless_change_leaves_users_and_roles_as_they_are(change, error):
    machine = machine_after(*ADD_USERS, permit(READ, b"a"), ENABLE_AUTH)
    before = copy.deepcopy(machine.auth.records)
    assert refusal(machine, change, "root") == error
    assert machine.auth.records == before


def test_unknown_change_stops_the_member():
    with pytest.raises(AssertionError, match="UserRename is not a change"):
        machine_after().apply(commands.auth_command("UserRename", b""))


@pytest.mark.parametrize(
    "change",
    [
        auth("UserAdd", name="bob"),
        auth("RoleAdd", name="other"),
        auth("UserGrantRole", user="root", role="team"),
        auth("AuthDisable"),
        NEW_PASSWORD,
        *REVOCATIONS.values(),
    ],
)
def test_each_change_takes_one_auth_revision_and_starts_a_new_generation(change):
    machine = machine_after(*ADD_USERS, permit(WRITE, b"a"), ENABLE_AUTH)
    revision, generation = machine.auth.records.revision, machine.auth.generation
    assert refusal(machine, change, "root") is None
    assert machine.auth.records.revision == revision + 1
    assert machine.auth.generation > generation


def test_authentication_is_enabled_only_with_a_root_user_who_has_the_root_role():
    assert refusal(machine_after(), ENABLE_AUTH) == errors.ROOT_USER_MISSING
    assert refusal(machine_after(auth("UserAdd", name="root")), ENABLE_AUTH) == errors.ROOT_ROLE_MISSING
    assert machine_after(*ADD_USERS, ENABLE_AUTH).auth.is_enabled


@pytest.mark.parametrize(
    "change",
    [
        auth("UserDelete", name="root"),
        auth("RoleDelete", role="root"),
        auth("UserRevokeRole", name="root", role="root"),
    ],
)
def test_root_can_lose_its_role_only_while_authentication_is_disabled(change):
    machine = machine_after(*ADD_USERS, auth("RoleAdd", name="root"), ENABLE_AUTH)
    assert refusal(machine, change, "root") == errors.INVALID_AUTH_MANAGEMENT
    assert refusal(machine, auth("AuthDisable"), "root") is None
    assert refusal(machine, change) is None
    assert not machine.auth.has_role("root", "root")


@pytest.mark.parametrize("loss", REVOCATIONS.values(), ids=REVOCATIONS)
def test_loss_of_a_permission_takes_effect_with_the_next_write(loss):
    machine = machine_after(*ADD_USERS, permit(WRITE, b"a"), ENABLE_AUTH)
    assert refusal(machine, put(b"a"), "alice") is None
    assert refusal(machine, loss, "root") is None
    assert refusal(machine, put(b"a"), "alice") == errors.PERMISSION_DENIED


def test_role_with_the_name_of_a_deleted_one_has_no_permissions_and_no_users():
    store = machine_after(*ADD_USERS, permit(READ, b"a"), REVOCATIONS["role"], auth("RoleAdd", name="team")).auth
    assert (store.role("team"), store.user("alice").roles) == ([], set())


@pytest.mark.parametrize(("no_password", "hashes"), [(False, ("old", "new")), (True, (None, None))])
def test_password_is_changed_unless_the_user_was_added_without_one(no_password, hashes):
    machine = machine_after(auth("UserAdd", name="alice", hashedPassword="old", options={"no_password": no_password}))
    before = machine.auth.user("alice").password_hash
    machine.apply(NEW_PASSWORD)
    assert (before, machine.auth.user("alice").password_hash) == hashes


@pytest.mark.parametrize(
    ("change", "is_earlier_valid", "is_later_valid"),
    [
        (permit(READ, b"a"), True, True),
        (NEW_PASSWORD, False, True),
        (auth("AuthDisable"), False, True),
        (REVOCATIONS["user"], False, False),
    ],
)
def test_new_password_user_deletion_or_auth_disable_invalidates_a_login(change, is_earlier_valid, is_later_valid):
    machine = machine_after(*ADD_USERS, ENABLE_AUTH)
    revision = machine.auth.records.revision
    assert refusal(machine, change, "root") is None
    assert machine.auth.is_login_valid("alice", revision) is is_earlier_valid
    assert machine.auth.is_login_valid("alice", revision + 1) is is_later_valid


def test_permissions_are_sorted_by_key_and_replaced_only_by_one_for_the_same_range():
    grants = [permit(READ, b"b"), permit(READ, b"a", b"c"), permit(WRITE, b"b"), permit(WRITE, b"a", b"d")]
    assert machine_after(*ADD_USERS, *grants).auth.role("team") == [
        KeyPermission(READ, b"a", b"c"),
        KeyPermission(WRITE, b"a", b"d"),
        KeyPermission(WRITE, b"b", b""),
    ]


@pytest.mark.parametrize(
    ("key", "end", "is_permitted"),
    [
        (b"a", b"", False),
        (b"a", b"c", False),
        (b"b", b"h", True),
        (b"b", b"h\0", False),
        (b"b", FROM_KEY, False),
        (b"h", b"", False),
        (b"k", b"", True),
        (b"k\0", b"", False),
        (b"w", FROM_KEY, True),
        (b"z", b"", True),
    ],
)
def test_adjacent_and_overlapping_permissions_cover_a_range_together(key, end, is_permitted):
    ranges = [(b"b", b"e"), (b"c", b"d"), (b"e", b"g"), (b"f", b"h"), (b"k", b""), (b"w", FROM_KEY), (b"x", b"y")]
    grants = [permit(READWRITE, *keys) for keys in ranges]
    machine = machine_after(*ADD_USERS, *grants, permit(READ, b"h"), ENABLE_AUTH)
    assert refusal(machine, delete(key, end), "alice") == (None if is_permitted else errors.PERMISSION_DENIED)


@pytest.mark.parametrize(
    "check",
    [
        lambda store: store.check_root(""),
        lambda store: store.check_access("", READ, b"a"),
        lambda store: finish(store.check_keys_steps("", READ, [b"a"])),
    ],
    ids=["root", "range", "keys"],
)
def test_anonymous_client_passes_a_check_only_while_authentication_is_disabled(check):
    check(machine_after(*ADD_USERS).auth)
    with pytest.raises(errors.EtcdError, match="user name is empty"):
        check(machine_after(*ADD_USERS, ENABLE_AUTH).auth)
