"""What a backend is told of the client, and what stays behind."""

import pytest

from minik8s.node.ingress.http import headers


def test_forwarded_headers_of_clients_are_replaced():
    given = [
        ("Accept", "a"),
        ("Accept", "b"),
        ("X-Forwarded-For", "6.6.6.6"),
        ("X_Forwarded_For", "6.6.6.6"),
        ("X-Real_IP", "6.6.6.6"),
        ("user_id", "7"),
        ("Connection", "close, X-Secret"),
        ("X-Secret", "1"),
        ("Proxy", "http://evil"),
    ]
    sent = headers.headers_for_backend(given, client="1.2.3.4", authority="a.b", scheme="https", port=443)
    assert sent.getall("Accept") == ["a", "b"]
    assert (sent["X-Forwarded-For"], sent["X-Original-Forwarded-For"]) == ("1.2.3.4", "6.6.6.6")
    assert (sent["X-Forwarded-Proto"], sent["X-Forwarded-Port"]) == ("https", "443")
    assert not {"Connection", "X-Secret", "Proxy", "X_Forwarded_For", "X-Real_IP"} & set(sent)
    assert sent["user_id"] == "7"


@pytest.mark.parametrize(
    ("authority", "host"), [("A.b:80", "a.b"), ("a.b.", "a.b"), ("[::1]:443", "[::1]"), ("a b", None), ("", None)]
)
def test_host_header_is_lowercased_and_stripped_of_its_port(authority, host):
    if host is None:
        with pytest.raises(ValueError, match="is not a host"):
            headers.parse_host_header(authority)
    else:
        assert headers.parse_host_header(authority) == host


@pytest.mark.parametrize(
    ("connection", "upgrade", "expected"),
    [("Upgrade", "websocket", "websocket"), ("keep-alive", "websocket", ""), ("Upgrade", "h2c", "")],
)
def test_websocket_upgrade_is_forwarded_but_h2c_upgrade_is_not(connection, upgrade, expected):
    assert headers.requested_upgrade_protocol([("Connection", connection), ("Upgrade", upgrade)]) == expected
