"""A client for the members of a running store, and its flags from etcdctl.

Used by `minik8s store snapshot` and `minik8s store member`.
"""

import os
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import click

from minik8s.cli.options.option_types import exit_with_message_on_error, option_group
from minik8s.cluster.clients.store_login import StoreAccess, StoreLogin
from minik8s.kit.crypto.tls import Identity

_FILE = click.Path(path_type=Path, dir_okay=False)
ENDPOINTS = (
    "Client addresses of the store's members, separated by commas. The next one is used if one cannot be reached, or "
    "does not respond to a request that only reads."
)
_NO_TLS = "[default: connect without TLS, which stores with https URLs refuse]"


def _etcdctl_flags(endpoints: str, tls_note: str) -> Callable[[Callable[..., None]], Callable[..., None]]:
    """Adds the flags to a command. `endpoints` is the help of --endpoints; that of the others ends with `tls_note`."""
    more = f" {tls_note}" if tls_note else ""
    return option_group(
        click.option(
            "--endpoints",
            default="127.0.0.1:2379",
            show_default=True,
            metavar="HOST:PORT,…",
            help=endpoints,
        ),
        click.option(
            "--cacert",
            type=_FILE,
            help="CA certificate that signed the members' serving certificates. Must be used together with --cert and "
            f"--key, or with --user.{more}  {_NO_TLS}",
        ),
        click.option(
            "--cert",
            type=_FILE,
            help="Client certificate to present to the members. Must be used together with --cacert and --key."
            f"{more}  {_NO_TLS}",
        ),
        click.option(
            "--key",
            type=_FILE,
            help="Private key of the certificate in --cert. Must be used together with --cacert and --cert."
            f"{more}  {_NO_TLS}",
        ),
        click.option(
            "--user",
            metavar="NAME[:PASSWORD]",
            help="User of a store that has authentication enabled. Without PASSWORD, the command asks for it."
            f"{more}  [default: the user that --cert names, if any]",
        ),
    )


class StoreClient:
    """Sends requests to the members of a store. If one does not respond, the next one is tried.

    `silence_s`: see `store_members.open_channel`.
    """

    def __init__(self, endpoints: str, identity: StoreAccess, *, silence_s: float = 10.0) -> None:
        self.urls = ["https://" + endpoint.strip().rpartition("//")[2] for endpoint in endpoints.split(",")]
        self.identity = identity
        self._silence_s = silence_s

    def call(self, method: str, request: Any, kind: Any, *, timeout_s: float = 10.0) -> Any:
        """Returns the response of the first member that responds. Raises click.ClickException."""
        from minik8s.cluster.clients import store_members

        with exit_with_message_on_error(store_members.StoreCallError):
            return store_members.call_any_member(
                self.urls, self.identity, method, request, kind, timeout_s=timeout_s, silence_s=self._silence_s
            )

    def stream(self, method: str, request: Any, kind: Any) -> Iterator[Any]:
        """Yields the responses of the first endpoint only, because another member cannot continue a stream."""
        from minik8s.cluster.clients import store_members

        url = self.urls[0]
        with exit_with_message_on_error(store_members.StoreCallError):
            yield from store_members.stream_from_member(
                url, self.identity, method, request, kind, silence_s=self._silence_s
            )

    def stream_snapshot(self) -> Iterator[bytes]:
        """Yields a snapshot of the first endpoint's data in pieces."""
        from minik8s.cluster.clients import store_members

        with exit_with_message_on_error():
            try:
                yield from store_members.stream_snapshot(self.urls[0], self.identity, silence_s=self._silence_s)
            except store_members.StoreCallError as error:
                raise click.ClickException(f"{error}: nothing was written") from error


def with_store_client(function: Callable[..., None]) -> Callable[..., None]:
    """Adds etcdctl's flags to a command, which gets a StoreClient as `client`."""
    return make_store_client_decorator()(function)


def make_store_client_decorator(
    *, endpoints: str = ENDPOINTS, tls_note: str = ""
) -> Callable[[Callable[..., None]], Callable[..., None]]:
    """As `with_store_client`, for commands that use the flags in another way.

    `endpoints` is the help of --endpoints, and `tls_note` is added to that of the flags for certificates.
    """

    def add(function: Callable[..., None]) -> Callable[..., None]:
        def command(
            endpoints: str, cacert: Path | None, cert: Path | None, key: Path | None, user: str | None, **arguments: Any
        ) -> None:
            # Disables gRPC's own log messages. gRPC reads the variable when it is imported.
            os.environ.setdefault("GRPC_VERBOSITY", "NONE")
            access = _access_from_flags(cacert=cacert, cert=cert, key=key, user=user)
            function(client=StoreClient(endpoints, access), **arguments)

        command.__name__, command.__doc__ = function.__name__, function.__doc__
        return _etcdctl_flags(endpoints, tls_note)(command)

    return add


def _access_from_flags(*, cacert: Path | None, cert: Path | None, key: Path | None, user: str | None) -> StoreAccess:
    identity = Identity(cert, key, cacert) if cert and key and cacert else None
    if not identity and (cert or key or (cacert and not user)):
        raise click.UsageError("--cacert, --cert and --key must be used together")
    if not user:
        return identity
    name, colon, password = user.partition(":")
    if not colon:
        password = click.prompt("Password", hide_input=True, err=True)
    return StoreLogin(name, password, identity, cacert)
