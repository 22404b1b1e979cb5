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
from minik8s.kit.time.clock import Clock, clock_without_offset


class FrontProxyConfig(msgspec.Struct, frozen=True):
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
        proxy_name = certificate.user.name if certificate.user else None
        if self.config.allowed_names and proxy_name not in self.config.allowed_names:
            raise InvalidCredentials("the proxy's certificate has a name that is not allowed")
        return self._user_in_headers(credentials)

    def _user_in_headers(self, credentials: RequestCredentials) -> User | None:
        names = _header_values(credentials, self.config.user_headers)
        if not names:
            return None
        uids = _header_values(credentials, self.config.uid_headers)
        groups = _header_values(credentials, self.config.group_headers)

        extra: dict[str, tuple[str, ...]] = {}
        for prefix in self.config.extra_prefixes:
            for quoted_key, value in credentials.headers_with_prefix(prefix):
                key = unquote(quoted_key).lower()
                extra[key] = (*extra.get(key, ()), value)
        return User(names[0], tuple(groups), uid=uids[0] if uids else "", extra=extra)


def _header_values(credentials: RequestCredentials, headers: tuple[str, ...]) -> list[str]:
    """Returns the values of these headers that are not empty."""
    return [value for header in headers for value in credentials.header_values(header) if value]
