"""Resolves the user and groups of a container's program with the image's /etc/passwd and /etc/group. Pure."""

from collections.abc import Iterator, Sequence

import msgspec

from minik8s.node.runtime.errors import invalid_argument
from minik8s.wire.cri.api_pb2 import LinuxContainerSecurityContext


class ProcessUser(msgspec.Struct, frozen=True):
    """The numeric user and group IDs of a container's program."""

    uid: int
    gid: int
    groups: Sequence[int]  # the first one is `gid`


def requested_user(security: LinuxContainerSecurityContext, image_user: str) -> str:
    """Returns `USER[:GROUP]`, names or numbers, from CRI or else from the image. Raises CriCallError."""
    user = security.run_as_username
    if not user and security.HasField("run_as_user"):
        user = str(security.run_as_user.value)
    if not security.HasField("run_as_group"):
        return user or image_user or "0"
    if not user:
        raise invalid_argument(f"user group {security.run_as_group.value} is specified without user")
    return f"{user}:{security.run_as_group.value}"


def resolve_user(
    user: str, passwd: str, group: str, supplemental: Sequence[int] = (), *, is_strict: bool = False
) -> ProcessUser:
    """Resolves a user. `passwd` and `group` are the texts of the files, or "".

    Raises CriCallError for unknown names.

    As in containerd, a numeric ID need not exist in the files; its group is 0 then. With `is_strict`, group memberships
    in the image are ignored.
    """
    name, _, wanted_group = user.partition(":")
    # A number is never a name: otherwise an image could turn runAsUser into root, with a user that is called 1000.
    column = 2 if name.isdecimal() else 0
    entries = [fields for fields in _parse_passwd_or_group(passwd, 4) if fields[3].isdecimal()]
    entry = next((fields for fields in entries if fields[column] == name), None)
    if entry is None and not name.isdecimal():
        raise invalid_argument(f"unable to find user {name}: no matching entries in passwd file")
    uid = int(entry[2]) if entry else int(name)
    gid = int(entry[3]) if entry else 0
    if wanted_group:
        gid = _resolve_group(wanted_group, group)
    groups = _parse_passwd_or_group(group, 4)
    memberships = [int(fields[2]) for fields in groups if entry and entry[0] in fields[3].split(",")]
    return ProcessUser(uid, gid, list(dict.fromkeys([gid, *([] if is_strict else memberships), *supplemental])))


def _resolve_group(name: str, group: str) -> int:
    if name.isdecimal():
        return int(name)
    for fields in _parse_passwd_or_group(group, 3):
        if fields[0] == name:
            return int(fields[2])
    raise invalid_argument(f"unable to find group {name}: no matching entries in group file")


def _parse_passwd_or_group(text: str, count: int) -> Iterator[list[str]]:
    """Yields the fields of valid lines with at least `count` fields."""
    for line in text.splitlines():
        fields = line.strip().split(":")
        if len(fields) >= count and fields[2].isdecimal():
            yield fields
