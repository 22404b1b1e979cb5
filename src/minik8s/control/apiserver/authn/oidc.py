"""Authenticates tokens of OpenID Connect issuers (JWTs), and maps their claims to a user.

The mappings and rules are functions of the claims, which `jwt_config` creates from the configuration.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Any

import msgspec

from minik8s.control.apiserver.authn.authentication_methods import InvalidCredentials, VerifiedToken
from minik8s.control.apiserver.authn.issuer_keys import IssuerKeyCache
from minik8s.control.apiserver.authn.signature_cache import SignatureCache
from minik8s.control.apiserver.request.users import CREDENTIAL_ID, User
from minik8s.kit.crypto import jws
from minik8s.kit.crypto.jws import BadToken
from minik8s.kit.net.machine_route import NO_MACHINE_ROUTE, MachineRoute
from minik8s.kit.net.proxies import NO_PROXIES, ProxySettings
from minik8s.kit.time.clock import Clock

Claims = Mapping[str, Any]
ALGORITHMS = ("RS256", "RS384", "RS512", "ES256", "ES384", "ES512", "PS256", "PS384", "PS512")
_NOT_BEFORE_LEEWAY_S = 60.0  # As upstream.


class JwtConfig(msgspec.Struct, frozen=True):
    """The configuration of one OpenID Connect issuer, with functions that map claims to a user.

    Its functions raise InvalidCredentials for invalid claims.
    """

    url: str
    audiences: tuple[str, ...]  # a token must be for at least one of them
    username: Callable[[Claims], str]
    groups: Callable[[Claims], tuple[str, ...]] = msgspec.field(default=lambda claims: ())
    uid: Callable[[Claims], str] = msgspec.field(default=lambda claims: "")
    extra: tuple[tuple[str, Callable[[Claims], tuple[str, ...]]], ...] = ()
    claim_rules: tuple[Callable[[Claims], None], ...] = ()
    user_rules: tuple[Callable[[User], None], ...] = ()
    algorithms: tuple[str, ...] = ALGORITHMS
    discovery_url: str = ""
    ca_pem: str = ""


class JwtTokenAuthenticator:
    """Authenticates the tokens of one issuer."""

    def __init__(
        self,
        config: JwtConfig,
        *,
        clock: Clock,
        proxies: ProxySettings = NO_PROXIES,
        machine: MachineRoute = NO_MACHINE_ROUTE,
    ) -> None:
        """Raises SSLError for invalid CA certificates."""
        self._config = config
        self._clock = clock
        self._signatures = SignatureCache()
        self._issuer_keys = IssuerKeyCache(
            config.url,
            discovery_url=config.discovery_url,
            ca_pem=config.ca_pem,
            proxies=proxies,
            machine=machine,
            clock=clock,
        )

    async def authenticate(self, token: str, audiences: Sequence[str]) -> VerifiedToken | None:
        """Returns the user, or None for tokens of other issuers. Raises InvalidCredentials."""
        try:
            parsed = self._signatures.parse(token)
            if jws.string_claim(parsed.claims, "iss") != self._config.url:
                return None
        except BadToken:
            return None  # It is no JWT, so it may be another authenticator's token.

        try:
            if parsed.algorithm not in self._config.algorithms:
                raise InvalidCredentials("oidc: the algorithm of the signature is not accepted")
            self._signatures.verify(token, parsed, await self._issuer_keys.get_verification_keys(parsed.key_id))
            now_s = self._clock.now_s()
            jws.check_token_validity_period(parsed.claims, now_s, 0.0, not_before_leeway_s=_NOT_BEFORE_LEEWAY_S)
            if not set(jws.string_list_claim(parsed.claims, "aud")) & set(self._config.audiences):
                raise InvalidCredentials("oidc: the token is for another audience")
            return VerifiedToken(self._user_from_claims(parsed.claims), tuple(audiences))
        except BadToken as error:
            raise InvalidCredentials(f"oidc: {error}") from None

    def _user_from_claims(self, claims: Claims) -> User:
        config = self._config
        for check in config.claim_rules:
            check(claims)
        name = config.username(claims)
        extra = {key: values for key, read_values in config.extra if (values := read_values(claims))}
        if identifier := jws.string_claim(claims, "jti"):
            extra[CREDENTIAL_ID] = (f"JTI={identifier}",)
        user = User(name, config.groups(claims), config.uid(claims), extra)
        for rule in config.user_rules:
            rule(user)
        return user


def string_claim_reader(name: str, prefix: str = "") -> Callable[[Claims], str]:
    """Returns a function that reads a string claim and adds a prefix.

    An email claim is rejected if `email_verified` is false.
    """

    def read(claims: Claims) -> str:
        value = claims.get(name)
        if not isinstance(value, str):
            raise InvalidCredentials(f"oidc: the claim {name!r} is missing or not a string")
        if name == "email" and claims.get("email_verified", True) is not True:
            raise InvalidCredentials("oidc: the e-mail address has not been verified")
        return prefix + value

    return read


def list_claim_reader(name: str, prefix: str = "") -> Callable[[Claims], tuple[str, ...]]:
    """Returns a function that reads a claim with one or more strings, and adds a prefix to each."""

    def read(claims: Claims) -> tuple[str, ...]:
        try:
            return tuple(prefix + value for value in jws.string_list_claim(claims, name))
        except BadToken as error:
            raise InvalidCredentials(f"oidc: {error}") from None

    return read


def required_claim_check(name: str, expected: str) -> Callable[[Claims], None]:
    """Returns a function that rejects tokens without this claim value."""

    def check(claims: Claims) -> None:
        if claims.get(name) != expected:
            raise InvalidCredentials(f"oidc: the claim {name!r} does not have the required value")

    return check
