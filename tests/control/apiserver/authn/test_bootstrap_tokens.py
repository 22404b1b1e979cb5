"""Bootstrap tokens, and what they are good for."""

import base64

import pytest

from minik8s.api.errors import StatusError
from minik8s.control.apiserver.authn.authentication_methods import InvalidCredentials
from minik8s.control.apiserver.authn.authenticator_builder import AuthenticationConfig
from minik8s.control.apiserver.authn.bootstrap_tokens import BootstrapTokenAuthenticator
from minik8s.control.apiserver.core import CoreConfig
from minik8s.control.apiserver.request.users import User
from minik8s.kit.time.clock import SystemClock
from tests.control.apiserver.authn.tokens import bearing, make
from tests.control.apiserver.harness import local_core, scenario

BOOTSTRAP = {
    "token-id": "abcdef",
    "token-secret": "0123456789abcdef",
    "usage-bootstrap-authentication": "true",
    "auth-extra-groups": "system:bootstrappers:kubeadm:default-node-token",
    "expiration": "2999-01-01T00:00:00Z",
}


class Secrets:
    """Holds one bootstrap token."""

    def __init__(self, kind="bootstrap.kubernetes.io/token", meta=None, **changes):
        data = {name: value for name, value in (BOOTSTRAP | changes).items() if value is not None}
        encoded = {name: base64.b64encode(value.encode()).decode() for name, value in data.items()}
        self.secret = {"metadata": {"name": "x"} | (meta or {}), "type": kind, "data": encoded}

    async def cached(self, plural, namespace, name):
        found = (plural, namespace, name) == ("secrets", "kube-system", "bootstrap-token-abcdef")
        return self.secret if found else None


@scenario
async def test_bootstrap_token_authenticates_a_bootstrapper():
    verified = await BootstrapTokenAuthenticator(Secrets(), SystemClock()).authenticate(
        "abcdef.0123456789abcdef", ["a"]
    )
    groups = ("system:bootstrappers", "system:bootstrappers:kubeadm:default-node-token")
    assert verified.user == User("system:bootstrap:abcdef", groups)


@pytest.mark.parametrize("token", ["abcdef", "ABCDEF.0123456789abcdef", "abcdef.0123456789abcdef\n", "a.b.c", ""])
def test_tokens_not_in_bootstrap_token_format_are_ignored(token):
    @scenario
    async def check():
        assert await BootstrapTokenAuthenticator(Secrets(), SystemClock()).authenticate(token, ["a"]) is None

    check()


REFUSED = {
    "another secret": ("abcdef.0000000000000000", Secrets()),
    "another id": ("abcdee.0123456789abcdef", Secrets()),
    "expired": ("abcdef.0123456789abcdef", Secrets(expiration="2020-01-01T00:00:00Z")),
    "an expiration nobody can read": ("abcdef.0123456789abcdef", Secrets(expiration="soon")),
    "another use": ("abcdef.0123456789abcdef", Secrets(**{"usage-bootstrap-authentication": "false"})),
    "no use": ("abcdef.0123456789abcdef", Secrets(**{"usage-bootstrap-authentication": None})),
    "a group it may not name": ("abcdef.0123456789abcdef", Secrets(**{"auth-extra-groups": "system:masters"})),
    "a secret of another type": ("abcdef.0123456789abcdef", Secrets("Opaque")),
    "a secret that is going": (
        "abcdef.0123456789abcdef",
        Secrets(meta={"deletionTimestamp": "2020-01-01T00:00:00Z"}),
    ),
    "without its secret part": ("abcdef.0123456789abcdef", Secrets(**{"token-secret": None})),
    "with the id of another": ("abcdef.0123456789abcdef", Secrets(**{"token-id": "abcdee"})),
}


@pytest.mark.parametrize(("token", "secrets"), REFUSED.values(), ids=REFUSED.keys())
def test_invalid_bootstrap_tokens_are_rejected(token, secrets):
    @scenario
    async def check():
        with pytest.raises(InvalidCredentials):
            await BootstrapTokenAuthenticator(secrets, SystemClock()).authenticate(token, ["a"])

    check()


@scenario
async def test_bootstrap_token_authenticates_only_if_bootstrap_token_auth_is_enabled():
    for is_enabled in (True, False):
        given = CoreConfig(authentication=AuthenticationConfig(are_bootstrap_tokens_enabled=is_enabled))
        async with local_core(config=given) as core:
            secret = Secrets().secret
            await make(
                core.api,
                "secrets",
                "bootstrap-token-abcdef",
                "kube-system",
                **{**secret, "metadata": {"name": "bootstrap-token-abcdef"}},
            )
            try:
                user = await core.authenticator.authenticate(bearing("abcdef.0123456789abcdef"))
                assert is_enabled and user.name == "system:bootstrap:abcdef"
            except StatusError as error:
                assert not is_enabled and error.code == 401
