"""The client for authentication, authorization, audit and image policy webhooks, which a kubeconfig file describes.

As in kube-apiserver, a request that fails is retried after 0.5, 0.75, … seconds, with five attempts in all. Redirects
are not followed, cookies are not kept, and a response may have 1 MB.
"""

import asyncio
import contextlib
import random
import ssl
from asyncio import sleep
from collections.abc import Callable
from typing import Any
from urllib.parse import SplitResult

import aiohttp
import msgspec
from yarl import URL

from minik8s.control.apiserver.webhooks.webhook_credentials import NOBODY, Credential
from minik8s.kit.crypto.tls import system_trust_context
from minik8s.kit.net.http_client import open_session, post, proxy_url, read_whole_body
from minik8s.kit.net.machine_route import NO_MACHINE_ROUTE, MachineRoute
from minik8s.kit.rootless.machine_connections import machine_connector, refusal_suffix

_RESPONSE_BYTES_MAX = 1024 * 1024
_ATTEMPTS = 5
_BACKOFF_FACTOR = 1.5
_JITTER = 0.2


class WebhookConfig(msgspec.Struct, frozen=True):
    """The address, credentials, time limits and cache times of a webhook that a kubeconfig file describes."""

    url: str
    tls: ssl.SSLContext | None = None  # None: plain HTTP
    token: str = ""
    timeout_s: float = 30.0
    allowed_ttl_s: float = 300.0  # how long a positive response is cached
    denied_ttl_s: float = 30.0  # the same for all other responses
    first_wait_s: float = 0.5  # before the first retry; then 1.5 times as long each time
    credential: Credential = NOBODY  # used if `token` is empty
    proxy: SplitResult | None = None  # HTTP proxy for the requests
    machine: MachineRoute = NO_MACHINE_ROUTE


class WebhookUnavailable(Exception):
    """A webhook did not respond, or its response is invalid. A later request may succeed."""


class KubeconfigWebhook:
    """Sends requests to one authentication, authorization, audit or image policy webhook, and retries failed ones."""

    def __init__(self, config: WebhookConfig, *, rng: random.Random) -> None:
        self._config = config
        self._rng = rng
        self._session: aiohttp.ClientSession | None = None

    async def post_review(self, question: bytes) -> Any:
        """Posts a review and returns the decoded response. Raises WebhookUnavailable."""
        return await self._post_with_retries(question, msgspec.json.decode)

    async def post_document(self, document: bytes) -> None:
        """Posts a document, and ignores the body of the response. Raises WebhookUnavailable."""
        await self._post_with_retries(document, bytes)

    async def _post_with_retries(self, request_body: bytes, decode: Callable[[bytes], Any]) -> Any:
        wait_s = self._config.first_wait_s
        for _ in range(_ATTEMPTS - 1):
            with contextlib.suppress(WebhookUnavailable):
                return await self._post(request_body, decode)
            await sleep(wait_s * (1 + _JITTER * self._rng.random()))
            wait_s *= _BACKOFF_FACTOR
        return await self._post(request_body, decode)

    async def close(self) -> None:
        """Closes the connections."""
        if self._session is not None:
            await self._session.close()
            self._session = None

    async def _post(self, request_body: bytes, decode: Callable[[bytes], Any]) -> Any:
        if self._session is None:
            self._session = open_session(machine_connector(self._config.machine))
        headers = {"Content-Type": "application/json", "Accept": "application/json"}
        if self._config.token:
            headers["Authorization"] = f"Bearer {self._config.token}"
        elif authorization := self._config.credential.authorization_header():
            headers["Authorization"] = authorization

        tls = self._config.tls or system_trust_context()
        url = self._config.url
        try:
            async with (
                asyncio.timeout(self._config.timeout_s),
                post(
                    self._session,
                    URL(url),
                    data=request_body,
                    headers=headers,
                    ssl=tls,
                    allow_redirects=False,
                    proxy=proxy_url(self._config.proxy),
                ) as response,
            ):
                body = await read_whole_body(response, _RESPONSE_BYTES_MAX)
                if not 200 <= response.status < 300:
                    raise WebhookUnavailable(f'Post "{url}": the webhook returned status {response.status}')
                return decode(body)
        except TimeoutError:
            raise WebhookUnavailable(f'Post "{url}": context deadline exceeded') from None
        except (aiohttp.ClientError, OSError, ValueError) as error:
            suffix = refusal_suffix(self._config.machine, url, error)
            raise WebhookUnavailable(f'Post "{url}": {error}{suffix}') from None
