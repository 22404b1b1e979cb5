"""What another server sees of a request: nothing by what the caller is known to us."""

from minik8s.control.apiserver.streams.forwarded_headers import forwarded_request_headers, forwarded_response_headers


def test_client_credentials_are_not_forwarded():
    given = [
        ("Authorization", "Bearer secret"),
        ("Impersonate-User", "root"),
        ("X-Remote-Group", "system:masters"),
        ("Connection", "Upgrade"),
        ("Sec-WebSocket-Protocol", "base64url.bearer.authorization.k8s.io.c2VjcmV0, v5.channel.k8s.io"),
        ("X-Forwarded-For", "1.1.1.1"),
        ("Accept", "a"),
    ]
    assert dict(forwarded_request_headers(given, "2.2.2.2")) == {
        "Sec-WebSocket-Protocol": "v5.channel.k8s.io",
        "Accept": "a",
        "X-Forwarded-For": "1.1.1.1, 2.2.2.2",
    }


def test_response_is_forwarded_without_hop_by_hop_headers():
    given = [("Content-Type", "a"), ("Transfer-Encoding", "chunked"), ("Set-Cookie", "a"), ("Set-Cookie", "b")]
    assert list(forwarded_response_headers(given).items()) == [
        ("Content-Type", "a"),
        ("Set-Cookie", "a"),
        ("Set-Cookie", "b"),
    ]
