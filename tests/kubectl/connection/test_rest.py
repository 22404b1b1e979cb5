"""Requests of kubectl to servers that are busy, or have much to say."""

import pytest

from tests.kubectl.server import PLACE, Server, names, run


def test_request_is_retried_on_429_and_5xx_with_retry_after(server: Server, capsys: pytest.CaptureFixture[str]) -> None:
    """As client-go does wherever there is Retry-After."""
    server.first = [429, 503, 500]
    assert run(server, "get", "--raw", f"{PLACE}/a") == 0
    assert '"name": "a"' in capsys.readouterr().out
    server.first = [429]
    assert run(server, "delete", "--raw", f"{PLACE}/a") == 0
    assert names(server) == ["b"]


def test_request_fails_after_ten_retries_on_429(server: Server) -> None:
    server.first = [429] * 12
    assert run(server, "get", "--raw", f"{PLACE}/a") == 1
    assert server.first == [429]


def test_all_warning_headers_of_a_response_are_printed(server: Server, capsys: pytest.CaptureFixture[str]) -> None:
    server.warnings = [f"unknown field {number}" for number in range(150)]
    assert run(server, "get", "--raw", f"{PLACE}/a") == 0
    assert capsys.readouterr().err.splitlines()[149] == "Warning: unknown field 149"
