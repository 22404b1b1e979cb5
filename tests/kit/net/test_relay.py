"""The TCP relay; tests/e2e/test_rootless.py uses it."""

from minik8s.kit.net.relay import parse_sockaddr


def test_original_destination_is_parsed_from_a_sockaddr_struct() -> None:
    assert parse_sockaddr(bytes.fromhex("0200 01bb 01020304 0000000000000000")) == ("1.2.3.4", 443)
