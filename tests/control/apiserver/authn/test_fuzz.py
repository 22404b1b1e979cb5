"""Whatever a request brings, it is from somebody or refused with 401; no credential is an error of the server."""

import asyncio
import random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from minik8s.api.errors import StatusError
from minik8s.control.apiserver.authn.authenticator_builder import AuthenticationConfig, build_authenticator
from minik8s.control.apiserver.authn.credentials import RequestCredentials
from minik8s.control.apiserver.authz.chain import AlwaysDenyAuthorizer
from minik8s.control.apiserver.request.authorization import Attributes
from minik8s.control.apiserver.request.users import ANONYMOUS
from minik8s.kit.time.clock import SystemClock
from tests.control.apiserver.authn.tokens import ISSUER, accounts, bearing, signing_key


class Everything:
    """A cluster in which each object exists, with a uid of `u`."""

    async def get(self, plural, namespace, name):
        return {"metadata": {"name": name, "namespace": namespace, "uid": "u"}, "type": "Opaque"}

    cached = get


AUTHENTICATOR = build_authenticator(
    AuthenticationConfig(accounts=accounts(), are_bootstrap_tokens_enabled=True),
    Everything(),
    AlwaysDenyAuthorizer(),
    clock=SystemClock(),
    rng=random.Random(1),
)
SCALARS = st.none() | st.booleans() | st.integers(-(2**63), 2**63 - 1) | st.floats() | st.text(max_size=8)
JSON = st.recursive(SCALARS, lambda inner: st.lists(inner) | st.dictionaries(st.text(), inner), max_leaves=6)
GOOD = {
    "iss": ISSUER,
    "aud": [ISSUER],
    "exp": 4_000_000_000,
    "sub": "system:serviceaccount:default:robot",
    "kubernetes.io": {"namespace": "default", "serviceaccount": {"name": "robot", "uid": "u"}},
}
WEBSOCKET = "base64url.bearer.authorization.k8s.io."
LEGACY = {
    "iss": "kubernetes/serviceaccount",
    "kubernetes.io/serviceaccount/namespace": "default",
    "kubernetes.io/serviceaccount/secret.name": "s",
    "kubernetes.io/serviceaccount/service-account.name": "robot",
    "kubernetes.io/serviceaccount/service-account.uid": "u",
    "sub": "system:serviceaccount:default:robot",
}


def outcome(credentials):
    """The user's name, or 401."""

    async def user():
        intent = Attributes(await AUTHENTICATOR.authenticate(credentials), "get", path="/")
        return (await AUTHENTICATOR.impersonate(intent, credentials)).user

    try:
        return asyncio.run(user()).name
    except StatusError as error:
        return error.code


def test_baseline_token_of_the_fuzz_tests_authenticates():
    assert outcome(bearing(signing_key().sign(GOOD))) == GOOD["sub"]


@pytest.mark.long
@settings(max_examples=100, deadline=None)
@given(st.dictionaries(st.sampled_from(sorted(GOOD | LEGACY)), JSON), st.booleans())
def test_arbitrary_signed_claims_cause_no_internal_error(changes, is_legacy):
    token = signing_key().sign({**(LEGACY if is_legacy else GOOD), **changes})
    found = outcome(bearing(token))
    assert found == 401 or found == GOOD["sub"]


@settings(max_examples=100, deadline=None)
@given(
    st.lists(
        st.tuples(
            st.sampled_from(["authorization", "sec-websocket-protocol"]),
            st.text()
            | st.text().map("Bearer ".__add__)
            | st.text().map("base64url.bearer.authorization.k8s.io.".__add__),
        )
    )
)
def test_arbitrary_headers_cause_no_internal_error(headers):
    assert outcome(RequestCredentials(headers=headers)) in (401, ANONYMOUS.name)


@settings(max_examples=200, deadline=None)
@given(
    st.lists(
        st.tuples(
            st.sampled_from(["user", "group", "uid", "extra-", "extra-%", "extra-%ff", "extra-a%2fb"]).map(
                "impersonate-".__add__
            ),
            st.text(),
        )
    )
)
def test_unauthorized_impersonation_is_always_rejected(headers):
    assert outcome(RequestCredentials(headers=headers)) in (400, 403, ANONYMOUS.name)
