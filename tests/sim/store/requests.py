"""Draws requests, as the fields of etcd's messages. They use few keys, and aim at the borders of the present state."""

from typing import Any

from minik8s.store import errors
from minik8s.tools.verify.history import KeyValue
from tests.sim.store.calls import Client
from tests.sim.store.messages import COMPARED_FIELDS, text

Fields = dict[str, Any]
KEYS = (b"a", b"a\0", b"ab", b"b", b"c", b"d")
USERS, ROLES, PASSWORDS = ("alice", "bob"), ("staff", "guests"), ("first secret", "second secret")
_PUT, _DELETE = {"request_put": {"key": b"a"}}, {"request_delete_range": {"key": b"a", "range_end": b"b"}}
_NESTED_PUT = {"request_txn": {"failure": [_PUT]}}
_READS = [{"request_range": {"key": b"a"}}] * 7
INVALID = (
    *((method, {}, errors.EMPTY_KEY) for method in ("Range", "Put", "DeleteRange", "Lock", "Campaign")),
    ("Range", {"key": b"a", "sort_order": 3}, errors.INVALID_SORT),
    ("Put", {"key": b"a", "value": b"v", "ignore_value": True}, errors.VALUE_PROVIDED),
    ("Put", {"key": b"a", "lease": 1, "ignore_lease": True}, errors.LEASE_PROVIDED),
    ("Txn", {"compare": [{}]}, errors.EMPTY_KEY),
    ("Txn", {"failure": [{}]}, errors.KEY_NOT_FOUND),
    ("Txn", {"success": [*_READS, {"request_txn": {"success": _READS}}]}, errors.TOO_MANY_OPERATIONS),
    *(
        ("Txn", {branch: [first, second]}, errors.DUPLICATE_KEY)
        for branch in ("success", "failure")
        for first in (_PUT, _NESTED_PUT, _DELETE, {"request_txn": {"success": [_DELETE]}})
        for second in (_PUT, _NESTED_PUT)
    ),
    ("UserAdd", {"name": "carol", "password": "x" * 73}, errors.PASSWORD_TOO_LONG),
    ("Resign", {}, errors.MISSING_LEADER_KEY),
)


class Requests:
    """The requests of one client."""

    def __init__(self, client: Client) -> None:
        self._world, self._rng = client.world, client.rng

    def chance(self, share: float) -> bool:
        return self._rng.random() < share

    def keys(self) -> Fields:
        key = self._rng.choice(KEYS)
        return {"key": key, "range_end": self._rng.choice((b"", b"", b"e", b"\0", *(end for end in KEYS if end > key)))}

    def revision(self) -> int:
        kv = self._world.history.state.kv
        near = self._rng.choice((kv.revision, kv.compact_revision, self._rng.randint(kv.compact_revision, kv.revision)))
        return max(1, near + self._rng.choice((-1, 0, 0, 1)))

    def lease(self) -> int:
        return self._rng.choice((*self._world.history.state.ttls_s, self._rng.randint(1, 3)))

    def put(self, key: bytes = b"") -> Fields:
        fields = {"key": key or self._rng.choice(KEYS), "prev_kv": self.chance(0.3)}
        is_large = not key and self.chance(self._world.settings.large_values)
        value = (b"%x" % self._rng.getrandbits(24)).ljust(self._rng.randint(900, 2020) * is_large, b".")
        fields |= {"ignore_value": True} if self.chance(0.07) else {"value": value}
        if self.chance(0.4 if self._world.history.state.ttls_s else 0.05):
            fields |= {"ignore_lease": True} if self.chance(0.2) else {"lease": self.lease()}
        return fields

    def delete(self) -> Fields:
        return {**(self.keys() if self.chance(0.4) else {"key": self._rng.choice(KEYS)}), "prev_kv": self.chance(0.3)}

    def range(self) -> Fields:
        rng, fields = self._rng, {**self.keys(), "serializable": self.chance(0.3)}
        if self.chance(0.3):
            fields["revision"] = self.revision()
        if self.chance(0.5):
            fields |= {"limit": rng.randint(0, 3), "keys_only": self.chance(0.2), "count_only": self.chance(0.2)}
        if self.chance(0.2):
            fields |= {"sort_order": rng.randint(bool(fields.get("limit")), 2), "sort_target": rng.randint(0, 4)}
        if self.chance(0.2):
            field = rng.choice(("mod_revision", "create_revision"))
            fields[f"{rng.choice(('min', 'max'))}_{field}"] = getattr(self._version_of(rng.choice(KEYS)), field)
        return fields

    def txn(self, writable: tuple[bytes, ...] = KEYS, depth: int = 0) -> Fields:
        compares = [self._compare() for _ in range(self._rng.randint(0 if depth else 1, 2))]
        return {"compare": compares, "success": self._branch(writable, depth), "failure": self._branch(writable, depth)}

    def auth_change(self) -> tuple[str, Fields]:
        rng, auth = self._rng, self._world.history.state.auth
        user, role = rng.choice((*USERS * 5, "root", "")), rng.choice((*ROLES * 5, "root", ""))
        _, key, end = rng.choice(auth.roles.get(role) or [(0, "a", "")])
        permission = rng.choice((*[{**self.keys(), "permType": rng.randint(0, 2)}] * 12, {}, None))
        password = {"name": user, "password": rng.choice(PASSWORDS)}
        return rng.choice(
            (
                *[("RoleGrantPermission", {"name": role, "perm": permission})] * 4,
                *[("RoleRevokePermission", {"role": role, "key": key.encode(), "range_end": end.encode()})] * 3,
                *[("UserGrantRole", {"user": user, "role": role}), ("RoleAdd", {"name": role}), ("AuthEnable", {})] * 3,
                *[("UserAdd", {**password, "options": {"no_password": self.chance(0.2)}})] * 2,
                *[("UserRevokeRole", {"name": user, "role": role})] * 2,
                ("UserChangePassword", password),
                ("UserDelete", {"name": user}),
                ("RoleDelete", {"role": role}),
                ("AuthDisable", {}),
            )
        )

    def _version_of(self, key: bytes) -> KeyValue:
        return self._world.history.state.kv.get(text(key)) or KeyValue("")

    def _compare(self) -> Fields:
        keys, target = self.keys() if self.chance(0.3) else {"key": self._rng.choice(KEYS)}, self._rng.randint(0, 4)
        actual = getattr(self._version_of(keys["key"]), COMPARED_FIELDS[target])
        value = actual[:8].encode() if isinstance(actual, str) else actual + self._rng.choice((-1, 0, 0, 1))
        return {**keys, "target": target, "result": self._rng.choice((0, 0, 1, 2, 3)), COMPARED_FIELDS[target]: value}

    def _branch(self, writable: tuple[bytes, ...], depth: int) -> list[Fields]:
        """Each operation gets its own keys to write, as no key may change twice."""
        rng, operations = self._rng, []
        if writable and not depth and self.chance(0.15):  # One revision with many changes, in any order.
            return [{"request_put": {"key": key}} for key in rng.sample(writable, rng.randint(1, len(writable)))]
        owners = [rng.randrange(3) for _ in writable]
        for number in range(rng.randint(0 if depth else 1, 3)):
            own = tuple(key for key, owner in zip(writable, owners, strict=True) if owner == number)
            if depth < 2 and self.chance(0.15):
                operations.append({"request_txn": self.txn(own, depth + 1)})
            elif not own or self.chance(0.3):
                operations.append({"request_range": self.range()})
            elif self.chance(0.7):
                operations.append({"request_put": self.put(rng.choice(own))})
            else:
                end = next((key for key in KEYS if key > own[0] and key not in own), b"e")
                operations.append({"request_delete_range": {**self.delete(), "key": own[0], "range_end": end}})
        return operations
