"""Authenticates requests by a front proxy, which sends the user in X-Remote-User, -Group, -Uid and -Extra-* headers.

The proxy's client certificate must be signed by --requestheader-client-ca-file. This is a separate CA, so that users
cannot have such certificates.
"""

from urllib.parse import unquote

import msgspec
from cryptography import x509

from minik8s.control.apiserver.authn.authentication_methods import InvalidCredentials
from minik8s.control.apiserver.authn.certificates import is_issued_by, parse_certificate_subject
from minik8s.control.apiserver.authn.credentials import RequestCredentials
from minik8s.control.apiserver.request.users import User
from minik8s.kit.data.dataclass_compat import DataclassCompatible
from minik8s.kit.time.clock import Clock, clock_without_offset


class FrontProxyConfig(DataclassCompatible, msgspec.Struct, frozen=True):
    """The CAs and certificate names of trusted front proxies, and the headers (in lower case) with the user."""

    authorities: tuple[x509.Certificate, ...]
    allowed_names: tuple[str, ...] = ()  # common names; empty: all
    user_headers: tuple[str, ...] = ("x-remote-user",)
    uid_headers: tuple[str, ...] = ("x-remote-uid",)
    group_headers: tuple[str, ...] = ("x-remote-group",)
    extra_prefixes: tuple[str, ...] = ("x-remote-extra-",)


class FrontProxyAuthenticator(msgspec.Struct, frozen=True):
    """Authenticates requests that come through a trusted proxy."""

    config: FrontProxyConfig
    clock: Clock

    def authenticate(self, credentials: RequestCredentials) -> User | None:
        """Returns the user, or None if the request does not come through a proxy. Raises InvalidCredentials."""
        if not credentials.certificate:
            return None
        certificate = parse_certificate_subject(credentials.certificate)
        if not is_issued_by(credentials.certificate, self.config.authorities):
            return None
        if not certificate.not_before_s <= clock_without_offset(self.clock).now_s() <= certificate.not_after_s:
            raise InvalidCredentials("the proxy's certificate has expired or is not yet valid")
        if self.config.allowed_names and (
            certificate.user is None or certificate.user.name not in self.config.allowed_names
        ):
            raise InvalidCredentials("the proxy's certificate has a name that is not allowed")
        name = next(
            (value for header in self.config.user_headers for value in credentials.header_values(header) if value), ""
        )
        if not name:
            return None
        uid = next(
            (value for header in self.config.uid_headers for value in credentials.header_values(header) if value), ""
        )
        groups = [value for header in self.config.group_headers for value in credentials.header_values(header) if value]
        extra: dict[str, tuple[str, ...]] = {}
        for prefix in self.config.extra_prefixes:
            for key, value in credentials.headers_with_prefix(prefix):
                key = unquote(key).lower()
                extra[key] = (*extra.get(key, ()), value)
        return User(name, tuple(groups), uid, extra)
