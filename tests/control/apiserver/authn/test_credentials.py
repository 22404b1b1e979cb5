"""Where a token stands in a request."""

import base64

import pytest

from minik8s.control.apiserver.authn.credentials import RequestCredentials, bearer_token


@pytest.mark.parametrize(
    ("headers", "token"),
    [
        ([], None),
        ([("authorization", "bearer  t ")], "t"),
        ([("sec-websocket-protocol", "v5.channel.k8s.io")], None),
        ([("sec-websocket-protocol", "a, base64url.bearer.authorization.k8s.io.dA")], "t"),
        ([("sec-websocket-protocol", "a, base64url.bearer.authorization.k8s.io.!!")], ""),
        ([("sec-websocket-protocol", "a, base64url.bearer.authorization.k8s.io._w")], ""),
        ([("sec-websocket-protocol", "base64url.bearer.authorization.k8s.io.dA")], ""),
        ([("sec-websocket-protocol", f"a, {', '.join(['base64url.bearer.authorization.k8s.io.dA'] * 2)}")], ""),
    ],
)
def test_token_is_read_from_its_headers(headers, token):
    assert bearer_token(RequestCredentials(headers=headers)) == token


def test_bearer_token_is_base64url_decoded_from_the_websocket_protocol_header():
    text = base64.urlsafe_b64encode(b"a.b~c>?").decode().rstrip("=")
    header = ("sec-websocket-protocol", f"a, base64url.bearer.authorization.k8s.io.{text}")
    assert bearer_token(RequestCredentials(headers=[header])) == "a.b~c>?"
