"""Creates the authenticator of an API server from its configuration. Called by `core`."""

import random
from collections.abc import Sequence

import msgspec
from cryptography import x509

from minik8s.control.apiserver.authn.authentication_methods import TokenAuthenticator, VerifiedToken
from minik8s.control.apiserver.authn.authenticator import Authenticator
from minik8s.control.apiserver.authn.bootstrap_tokens import BootstrapTokenAuthenticator
from minik8s.control.apiserver.authn.certificates import CertificateAuthenticator
from minik8s.control.apiserver.authn.front_proxy import FrontProxyAuthenticator, FrontProxyConfig
from minik8s.control.apiserver.authn.impersonation import Impersonator
from minik8s.control.apiserver.authn.oidc import JwtConfig, JwtTokenAuthenticator
from minik8s.control.apiserver.authn.service_account_tokens import (
    ObjectGetter,
    ServerCall,
    ServiceAccountAuthenticator,
    ServiceAccountTokenConfig,
)
from minik8s.control.apiserver.authn.token_file import TokenFile
from minik8s.control.apiserver.authn.token_webhook import WebhookTokenAuthenticator
from minik8s.control.apiserver.request.authorization import Authorizer
from minik8s.control.apiserver.webhooks.kubeconfig_webhook import WebhookConfig
from minik8s.kit.net.machine_route import NO_MACHINE_ROUTE, MachineRoute
from minik8s.kit.net.proxies import NO_PROXIES, ProxySettings
from minik8s.kit.time.clock import Clock


class AuthenticationConfig(msgspec.Struct, frozen=True):
    """The enabled authentication methods, with their settings."""

    accounts: ServiceAccountTokenConfig = msgspec.field(default_factory=ServiceAccountTokenConfig)
    client_authorities: tuple[x509.Certificate, ...] | None = None  # client CAs. None: all that TLS trusts; empty: none
    front_proxy: FrontProxyConfig | None = None
    token_file: TokenFile | None = None
    are_bootstrap_tokens_enabled: bool = False
    issuers: tuple[JwtConfig, ...] = ()
    webhook: WebhookConfig | None = None
    is_anonymous_allowed: bool = True
    anonymous_paths: frozenset[str] = frozenset()  # paths that are open to anonymous requests; empty: all


class ApiAudienceAuthenticator(msgspec.Struct, frozen=True):
    """Wraps a TokenAuthenticator that does not check the requested audiences.

    Its tokens are valid only for the audiences of this API server.
    """

    reader: TokenAuthenticator
    audiences: tuple[str, ...]

    async def authenticate(self, token: str, audiences: Sequence[str]) -> VerifiedToken | None:
        """As the wrapped reader. Returns None if `audiences` do not include this API. Raises InvalidCredentials."""
        shared = tuple(audience for audience in audiences if audience in self.audiences)
        return await self.reader.authenticate(token, shared) if shared else None


def build_authenticator(
    config: AuthenticationConfig,
    objects: ObjectGetter,
    authorizer: Authorizer,
    *,
    clock: Clock,
    rng: random.Random,
    proxies: ProxySettings = NO_PROXIES,
    machine: MachineRoute = NO_MACHINE_ROUTE,
    call: ServerCall | None = None,
) -> Authenticator:
    """Creates the authenticator. Token types are tried in upstream's order."""
    methods: list[TokenAuthenticator] = []
    api_audiences = config.accounts.api_audiences
    if config.token_file:
        methods.append(ApiAudienceAuthenticator(config.token_file, api_audiences))
    if config.accounts.keys:
        methods.append(ServiceAccountAuthenticator(config.accounts, objects, clock, call))
    if config.are_bootstrap_tokens_enabled:
        methods.append(ApiAudienceAuthenticator(BootstrapTokenAuthenticator(objects, clock), api_audiences))
    for issuer in config.issuers:
        jwt = JwtTokenAuthenticator(issuer, clock=clock, proxies=proxies, machine=machine)
        methods.append(ApiAudienceAuthenticator(jwt, api_audiences))
    webhook = WebhookTokenAuthenticator(config.webhook, api_audiences, clock=clock, rng=rng) if config.webhook else None
    if webhook:
        methods.append(webhook)

    return Authenticator(
        clock,
        tokens=tuple(methods),
        closing=(webhook.close,) if webhook else (),
        front_proxy=FrontProxyAuthenticator(config.front_proxy, clock) if config.front_proxy else None,
        certificates=CertificateAuthenticator(clock, config.client_authorities),
        impersonation=Impersonator(authorizer),
        audiences=api_audiences,
        is_anonymous_allowed=config.is_anonymous_allowed,
        anonymous_paths=config.anonymous_paths,
    )
