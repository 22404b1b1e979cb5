"""An HTTP client for one image registry or mirror (OCI distribution API), with redirects, tokens and passwords.

The client trusts the server only for the digest of a tag. repository.py verifies all digests and tries several servers.
"""

import base64
import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Mapping, Sequence
from http import HTTPStatus
from pathlib import Path
from typing import BinaryIO

import aiohttp
import msgspec
from yarl import URL

from minik8s.api.encoding import go_decoding
from minik8s.api.syntax.image_names import ImageReference
from minik8s.kit.net import retry_after
from minik8s.kit.net.connection_errors import go_error_message
from minik8s.kit.net.http_client import open_session, read_body_prefix
from minik8s.kit.net.proxies import NO_PROXIES, ProxySettings
from minik8s.node.runtime.errors import operation_failed
from minik8s.node.runtime.images import auth_challenges, content_encoding
from minik8s.node.runtime.images.auth_challenges import AuthChallenge
from minik8s.node.runtime.images.logins import ANONYMOUS, RegistryCredentials
from minik8s.node.runtime.images.manifest import DIGEST, DOCUMENT_BYTES_MAX, INDEXES, MANIFESTS, Descriptor
from minik8s.node.runtime.images.registry_hosts import RegistryHost, is_loopback
from minik8s.node.runtime.images.registry_requests import RegistryHttpSession, origin_of

CONNECT_TIMEOUT_S = 30.0
SILENCE_TIMEOUT_S = 60.0  # without any data; a slow registry is accepted
PATIENCE_S = 30.0  # the longest accepted `Retry-After`; beyond it the pull fails, and the kubelet retries
_ERROR_BYTES_MAX = 64 * 1024  # the limit for error responses, as in containerd
_TOKEN_BYTES_MAX = 256 * 1024
_CHALLENGES_MAX = 2  # of the registry, and of the target of its redirect
_DENIED = "pull access denied, repository does not exist or may require authorization"

# The weights of errors. As in containerd, the highest one is reported.
UNANSWERED = 1
MISSING = 2
REFUSED = 3

_MANIFEST_HEADERS = {"Accept": ", ".join((*MANIFESTS, *INDEXES))}

Login = Callable[[], Awaitable[RegistryCredentials]]


class RegistryError(Exception):
    """A request to one server of an image registry failed.

    After all servers have failed, the error with the highest weight is reported.
    """

    def __init__(
        self, message: str, *, weight: int, code: str = "UNKNOWN", wait_s: float | None = None, is_gone: bool = False
    ) -> None:
        super().__init__(message)
        self.weight = weight
        self.code = code
        self.wait_s = wait_s  # the time until a retry may succeed; None: do not retry
        self.is_gone = is_gone  # the server cannot be used for other requests, either


class AccessDenied(RegistryError):
    """The registry rejected the credentials, or they do not permit access to this image."""

    def __init__(self, message: str, *, wait_s: float | None = None) -> None:
        super().__init__(message, weight=REFUSED, wait_s=wait_s)


class Forbidden(RegistryError):
    """The registry has answered with the status 403."""

    def __init__(self, message: str) -> None:
        super().__init__(message, weight=REFUSED)


class TooManyRequests(RegistryError):
    """The registry has asked its clients to slow down (status 429)."""


class _TokenResponse(msgspec.Struct):
    """The response of a registry's token server."""

    token: str = ""
    access_token: str = ""


class _ErrorEntry(msgspec.Struct):
    """An error in a registry's response."""

    code: str = ""
    message: str = ""


class _ErrorResponse(msgspec.Struct):
    """The body of a registry's error response."""

    errors: list[_ErrorEntry] = []


class RegistryClient:
    """Downloads manifests and blobs of one repository from one server.

    Methods make a single attempt, and raise RegistryError.
    """

    def __init__(
        self, requests: RegistryHttpSession, host: RegistryHost, reference: ImageReference, login: Login
    ) -> None:
        self.host = host
        self._requests = requests
        self._reference = reference
        self._login = login
        self._authorizations: dict[URL, str] = {}  # for this server, and for those to which it redirects
        self._login_file: Path | None = None  # the file of this machine whose login was sent
        self._is_anonymous = False  # The registry has refused that login, and serves the image without it.
        self._is_compressing = False  # A range would then refer to the compressed data.

    async def resolve_tag(self, tag: str) -> str:
        """Returns the digest of a tag; "" if the server only returns it with the manifest itself."""
        try:
            async with self._request("HEAD", f"manifests/{tag}", _MANIFEST_HEADERS) as response:
                digest = response.headers.get("Docker-Content-Digest", "")
                return digest if DIGEST.fullmatch(digest) else ""
        except RegistryError as error:
            if error.weight != REFUSED or isinstance(error, AccessDenied | TooManyRequests):
                raise
            return ""  # Some servers do not support HEAD, and responses to HEAD contain no reason.

    async def fetch_manifest(self, reference: str) -> bytes:
        """Returns the manifest for a tag or digest."""
        async with self._request("GET", f"manifests/{reference}", _MANIFEST_HEADERS) as response:
            manifest = await content_encoding.read_document(response, DOCUMENT_BYTES_MAX)
        if manifest is None:
            raise operation_failed(f"the image's manifest is larger than {DOCUMENT_BYTES_MAX} bytes")
        return manifest

    async def download_blob(self, blob: Descriptor, file: BinaryIO, update: Callable[[bytes], None]) -> None:
        """Downloads the missing part of a blob to `file`, and passes each chunk to `update`."""
        present_bytes = file.tell()
        if present_bytes and present_bytes == blob.size:
            return  # the previous attempt failed after the last byte
        headers = {"Range": f"bytes={present_bytes}-"} if present_bytes and not self._is_compressing else {}
        async with self._request("GET", f"blobs/{blob.digest}", headers) as response:
            # A server that ignores the range sends the whole blob, whose start is then skipped.
            skip_bytes = 0 if response.status == HTTPStatus.PARTIAL_CONTENT else present_bytes
            chunks: AsyncIterator[bytes] = response.content.iter_chunked(content_encoding.CHUNK_BYTES)
            # Object stores may send `Content-Encoding: gzip` with a layer that is stored compressed. Then the length is
            # the blob's, and the data must stay as it is.
            expected_bytes = blob.size - present_bytes + skip_bytes
            if content_encoding.is_gzip(response) and response.content_length != expected_bytes:
                self._is_compressing = True
                chunks = content_encoding.decompressed_chunks(response)
            async for received in chunks:
                chunk = received[skip_bytes:]
                skip_bytes = max(0, skip_bytes - len(received))
                if file.tell() + len(chunk) > blob.size:
                    raise operation_failed(f"the registry sent more than the {blob.size} bytes of {blob.digest}")
                file.write(chunk)
                update(chunk)
        if file.tell() < blob.size:
            message = f"unexpected EOF after {file.tell()} of the {blob.size} bytes of {blob.digest}"
            raise RegistryError(message, weight=UNANSWERED, wait_s=0)

    @contextlib.asynccontextmanager
    async def _request(
        self, method: str, path: str, headers: Mapping[str, str]
    ) -> AsyncIterator[aiohttp.ClientResponse]:
        """Makes a request. If the registry refuses a login of this machine, the image may still be public."""
        async with contextlib.AsyncExitStack() as stack:
            try:
                response = await stack.enter_async_context(self._authorized_request(method, path, headers))
            except (AccessDenied, Forbidden) as refusal:
                if self._login_file is None or self._is_anonymous or refusal.wait_s is not None:
                    raise
                self._is_anonymous = True
                self._authorizations.clear()
                try:
                    response = await stack.enter_async_context(self._authorized_request(method, path, headers))
                except RegistryError:
                    self._is_anonymous = False
                    self._authorizations.clear()
                    raise type(refusal)(f"{refusal} (with the login in {self._login_file})") from refusal
            yield response

    @contextlib.asynccontextmanager
    async def _authorized_request(
        self, method: str, path: str, headers: Mapping[str, str]
    ) -> AsyncIterator[aiohttp.ClientResponse]:
        url = f"{self.host.url}/{self._reference.path}/{path}"
        # As in containerd, the parameter `ns` lets one mirror serve several registries.
        query = {} if self.host.is_own else {"ns": self._reference.domain}
        headers = {**self.host.headers, **headers}
        with _convert_http_errors(f'{method.title()} "{url}"'):
            answered: list[URL] = []  # the servers whose challenges have been answered
            while True:
                async with self._requests.get(
                    url, method=method, headers=headers, query=query, authorizations=self._authorizations
                ) as response:
                    if response.status != HTTPStatus.UNAUTHORIZED:
                        await self._check_response(response, url)
                        yield response
                        return
                    server = origin_of(response.url)
                    challenges = auth_challenges.parse(response.headers.getall("WWW-Authenticate", []))
                if server in answered or len(answered) == _CHALLENGES_MAX:
                    raise _denied_error(challenges)
                answered.append(server)
                self._authorizations[server] = await self._authorization_header(server, challenges)

    async def _check_response(self, response: aiohttp.ClientResponse, url: str) -> None:
        status = response.status
        if status in (HTTPStatus.OK, HTTPStatus.PARTIAL_CONTENT):
            return
        if status == HTTPStatus.NOT_FOUND:
            raise RegistryError(f"{self._reference}: not found", code="NOT_FOUND", weight=MISSING)
        if status == HTTPStatus.BAD_REQUEST and url.startswith("http://") and is_loopback(url):
            # TLS servers send this status to plain HTTP requests.
            raise RegistryError(await _error_message(response, url), weight=UNANSWERED, is_gone=True)
        if status == HTTPStatus.FORBIDDEN:
            raise Forbidden(await _error_message(response, url))
        error_class = TooManyRequests if status == HTTPStatus.TOO_MANY_REQUESTS else RegistryError
        raise error_class(await _error_message(response, url), weight=REFUSED, wait_s=_retry_delay_s(response))

    async def _authorization_header(self, server: URL, challenges: Sequence[AuthChallenge]) -> str:
        """Returns the Authorization header that a server requires. The target of a redirect is asked anonymously."""
        credentials = ANONYMOUS
        if server == origin_of(self.host.url) and not self._is_anonymous:
            credentials = await self._login()
            self._login_file = credentials.file
        if credentials.registry_token:
            return f"Bearer {credentials.registry_token}"
        for challenge in challenges:
            if challenge.scheme == "bearer":
                return f"Bearer {await self._fetch_token(challenge.parameters, credentials)}"
            if challenge.scheme == "basic" and credentials.username:
                return _basic_auth_header(credentials)
        raise _denied_error(challenges, credentials.error or "authorization failed: no basic auth credentials")

    def _require_secure_realm(self, realm: str) -> None:
        """Refuses a token server without HTTPS, unless the registry itself uses plain HTTP. Raises CriCallError."""
        may_use_http = self.host.url.startswith("http://")
        is_allowed = realm.startswith("https://") or (may_use_http and realm.startswith("http://"))
        if not is_allowed:
            raise operation_failed(
                f'{self.host.url}: refusing to request a token from the insecure address "{realm[:200]}"'
            )

    async def _fetch_token(self, challenge: Mapping[str, str], credentials: RegistryCredentials) -> str:
        realm = challenge.get("realm", "")
        self._require_secure_realm(realm)

        query = {"scope": challenge.get("scope") or f"repository:{self._reference.path}:pull"}
        if service := challenge.get("service"):
            query["service"] = service
        if credentials.identity_token:
            grant = {"grant_type": "refresh_token", "refresh_token": credentials.identity_token, "client_id": "minik8s"}
            request = self._requests.post(realm, query | grant)
        else:
            password = {origin_of(realm): _basic_auth_header(credentials)} if credentials.username else {}
            request = self._requests.get(realm, headers={}, query=query, authorizations=password)

        async with request as response:
            if response.status != HTTPStatus.OK:
                kind = "oauth" if credentials.identity_token or credentials.username else "anonymous"
                message = f"failed to authorize: failed to fetch {kind} token: {await _error_message(response, realm)}"
                if credentials.error:
                    message = f"{message}: {credentials.error}"
                raise AccessDenied(message, wait_s=_retry_delay_s(response))
            body = await content_encoding.read_document(response, _TOKEN_BYTES_MAX)
        return _parse_token(body, realm)


def _parse_token(body: bytes | None, realm: str) -> str:
    """Returns the token in the response of a token server. `body` is None if it was too large. Raises CriCallError."""
    if body is None:
        raise operation_failed(f"{realm}: not a token: it is larger than {_TOKEN_BYTES_MAX} bytes")
    try:
        token_response = go_decoding.decode(body, _TokenResponse)
    except ValueError as error:
        raise operation_failed(f"{realm}: not a token: {error}") from error
    return token_response.token or token_response.access_token


@contextlib.asynccontextmanager
async def connect(
    host: RegistryHost, reference: ImageReference, login: Login, proxies: ProxySettings = NO_PROXIES
) -> AsyncIterator[RegistryClient]:
    """Yields a client for a repository on one server. Raises CriCallError."""
    timeout = aiohttp.ClientTimeout(total=None, sock_connect=CONNECT_TIMEOUT_S, sock_read=SILENCE_TIMEOUT_S)
    async with open_session(
        timeout=timeout,
        auto_decompress=False,  # digests refer to the stored data
        headers={"Accept-Encoding": "identity", "User-Agent": "minik8s"},
    ) as session:
        yield RegistryClient(RegistryHttpSession(session, host.tls_context(), proxies), host, reference, login)


@contextlib.contextmanager
def _convert_http_errors(request: str) -> Iterator[None]:
    """Converts HTTP errors to RegistryError."""
    try:
        yield
    except (aiohttp.ClientError, TimeoutError, ValueError) as error:
        # A server that cannot be reached is not retried here, but by the kubelet.
        is_gone = isinstance(error, aiohttp.ClientConnectorError | aiohttp.InvalidURL) or type(error) is ValueError
        message = f"failed to do request: {request}: {go_error_message(error)}"
        raise RegistryError(message, weight=UNANSWERED, wait_s=None if is_gone else 0, is_gone=is_gone) from error


def _denied_error(challenges: Sequence[AuthChallenge], reason: str = "") -> RegistryError:
    """Returns an error with `reason`, or with the error that the registry reports."""
    if not reason:
        errors = [challenge.parameters["error"] for challenge in challenges if challenge.parameters.get("error")]
        reason = f"server message: {errors[0]}: authorization failed" if errors else "authorization failed"
    return AccessDenied(f"{_DENIED}: {reason}")


async def _error_message(response: aiohttp.ClientResponse, url: str) -> str:
    """Returns the message for an unexpected response, with the registry's own error."""
    message = f"unexpected status from {response.method} request to {url}: {response.status} {response.reason}"
    with contextlib.suppress(ValueError):
        errors = go_decoding.decode(await read_body_prefix(response, _ERROR_BYTES_MAX), _ErrorResponse).errors
        if errors:
            message += f": {errors[0].code.lower()}: {errors[0].message}"
    return message


def _retry_delay_s(response: aiohttp.ClientResponse) -> float | None:
    """Returns the time until a retry, or None if a retry cannot succeed."""
    is_temporary = response.status in (HTTPStatus.REQUEST_TIMEOUT, HTTPStatus.TOO_MANY_REQUESTS)
    if not is_temporary and response.status < HTTPStatus.INTERNAL_SERVER_ERROR:
        return None
    wait_s = retry_after.parse_retry_after_s(response.headers.get("Retry-After"), response.headers.get("Date")) or 0.0
    return wait_s if wait_s <= PATIENCE_S else None


def _basic_auth_header(credentials: RegistryCredentials) -> str:
    return f"Basic {base64.b64encode(f'{credentials.username}:{credentials.password}'.encode()).decode()}"
