"""Authenticates static tokens from a file with lines `token,user,uid,"group1,group2"` (--token-auth-file).

The file is read once, at start.
"""

import csv
import hmac
from collections.abc import Sequence
from pathlib import Path

import msgspec

from minik8s.control.apiserver.authn.authentication_methods import VerifiedToken
from minik8s.control.apiserver.request.users import User
from minik8s.kit.process.errors import StartError
from minik8s.kit.process.log import get_logger

log = get_logger(__name__)


class TokenFile(msgspec.Struct, frozen=True):
    """The static tokens in a token file, with their users."""

    users: tuple[tuple[bytes, User], ...]

    async def authenticate(self, token: str, audiences: Sequence[str]) -> VerifiedToken | None:
        """Returns the user, or None if the token is not in the file. Static tokens are valid for all audiences."""
        token_bytes = token.encode(errors="surrogateescape")
        match = None
        for stored_token, user in self.users:  # Compares with all tokens, against timing attacks.
            if hmac.compare_digest(stored_token, token_bytes):
                match = user
        return VerifiedToken(match, tuple(audiences)) if match else None


def load(file: Path) -> TokenFile:
    """Reads the token file. Raises StartError."""
    users: dict[bytes, User] = {}
    try:
        with file.open(newline="") as stream:
            lines = stream.readlines()
        for number, row in enumerate(csv.reader(lines, skipinitialspace=True), 1):
            if not row:
                continue
            if len(row) < 3:
                raise StartError(f"{file}, line {number}: needs token, user name and uid")
            token, name, uid = (column.strip() for column in row[:3])
            groups = [group.strip() for group in row[3].split(",")] if len(row) > 3 else []
            if not token or token.encode() in users:
                log.warning("empty or repeated token in the token file", file=str(file), line=number)
            if token:
                users[token.encode()] = User(name, tuple(group for group in groups if group), uid)
    except (OSError, csv.Error, UnicodeDecodeError) as error:
        raise StartError(f"cannot read the token file {file}: {error}") from error
    if any(", " in line or " ," in line for line in lines):
        log.warning("spaces beside commas are ignored, but kube-apiserver takes them as part of a name", file=str(file))
    return TokenFile(tuple(users.items()))
