"""Whom the server of the page answers."""

import asyncio

import pytest

from minik8s.tools.ui.recorder import TimelineRecorder
from minik8s.tools.ui.server import PageServer, refusal_reason
from minik8s.tools.ui.user_api import UserApiClient, UserApiCredentials
from tests.tools.ui.serving import read

HOST = "127.0.0.1:8080"


@pytest.mark.parametrize(
    "headers, token, reason",
    [
        ({"Host": HOST}, "secret", ""),
        ({"Host": "localhost:8080"}, "secret", ""),
        ({"Host": HOST, "Origin": f"http://{HOST}"}, "secret", ""),
        ({"Host": HOST}, "", "token"),
        ({"Host": HOST}, "Secret", "token"),
        ({"Host": HOST}, "sécret", "token"),
        ({"Host": HOST, "Origin": "http://127.0.0.1:9090"}, "secret", "another origin"),
        ({"Host": HOST, "Origin": "https://example.org"}, "secret", "another origin"),
        ({"Host": HOST, "Origin": "null"}, "secret", "another origin"),
        ({"Host": "example.org:8080"}, "secret", "another host"),
        ({}, "secret", "another host"),
    ],
)
def test_request_without_the_token_or_from_another_origin_is_rejected(
    headers: dict[str, str], token: str, reason: str
) -> None:
    """Unless it has the token, and comes from the page itself or from no page."""
    answer = refusal_reason(headers, token, host=HOST, expected_token="secret")
    assert reason in answer and bool(answer) == bool(reason)


class Logs(UserApiClient):
    """An API whose pods log their password."""

    async def get_bytes(self, path: str, **query: str) -> bytes:
        return f"{query['container']} logs in with hunter2".encode()


def test_secret_values_are_hidden_in_container_logs() -> None:
    async def log() -> str:
        api = Logs(UserApiCredentials("", None, {}))
        recorder = TimelineRecorder(api, "test", "default", None)
        recorder.redactor.remember_secret_values([{"kind": "Secret", "stringData": {"password": "hunter2"}}])
        server = PageServer(recorder, api, None, "token")
        runner = await server.start(0)
        try:
            return await asyncio.to_thread(read, server.url, "logs", "namespace=a&name=b&container=second")
        finally:
            await runner.cleanup()
            await api.close()

    assert asyncio.run(log()).startswith("second logs in with [hidden: 7 bytes, ")
