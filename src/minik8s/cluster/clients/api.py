"""The requests of `up`, `status` and tests to the Kubernetes API, with a certificate of the cluster."""

import contextlib
import http.client
import json
from collections.abc import Iterator, Mapping
from urllib.parse import quote, urlsplit

from minik8s.api.documents import Document, is_ready
from minik8s.kit.crypto.tls import Identity, client_context
from minik8s.kit.net.blocking_client import BlockingClient

_PAGE_NODES = 500


class ApiClient:
    """A client for one API server, or for the load balancer in front of several. Raises OSError or HTTPException."""

    def __init__(self, url: str, identity: Identity, *, keep_alive: bool = False) -> None:
        """With `keep_alive`, requests in succession share a connection, which saves a TLS handshake for each.

        They then reach the same API server. Use it only while no API server is expected to hang, and close the client.
        """
        parts = urlsplit(url)
        assert parts.hostname and parts.port
        host, port, context = parts.hostname, parts.port, client_context(identity)
        self._keeps_alive = keep_alive
        self._client = BlockingClient(
            lambda timeout_s: http.client.HTTPSConnection(host, port, timeout=timeout_s, context=context),
            keep_alive=keep_alive,
            repeats=True,  # All requests of this class can be repeated.
        )

    def close(self) -> None:
        """Close the connections that were kept."""
        self._client.close()

    def is_ready(self, timeout_s: float = 2.0) -> bool:
        """Whether the API server reports that it is ready (/readyz)."""
        try:
            with self._open_get_response("/readyz", timeout_s) as response:
                return response.status == 200
        except (OSError, http.client.HTTPException):
            return False

    def get(self, path: str, timeout_s: float = 5.0, headers: Mapping[str, str] | None = None) -> Document:
        """Read a JSON document. Raises HTTPException for any status except 200."""
        document: Document = json.loads(self.get_text(path, timeout_s, headers))
        return document

    def get_text(self, path: str, timeout_s: float = 5.0, headers: Mapping[str, str] | None = None) -> str:
        """Read a response as text, such as a log. Raises HTTPException for any status except 200."""
        with self._request("GET", path, timeout_s, headers=headers) as response:
            body = response.read().decode(errors="replace")
            if response.status != 200:
                raise http.client.HTTPException(f"{path}: {response.status} {body[:200]}")
            return body

    def delete(self, path: str, timeout_s: float = 5.0) -> None:
        """Start the deletion of an object. A missing object is not an error. Raises HTTPException for other
        failures."""
        with self._request("DELETE", path, timeout_s) as response:
            if response.status not in (200, 202, 404):
                raise http.client.HTTPException(f"{path}: {response.status} {response.read()[:200]!r}")

    def create(self, path: str, document: Document, timeout_s: float = 5.0) -> None:
        """Create an object. An existing one is not changed. Raises HTTPException for other failures."""
        with self._request("POST", path, timeout_s, json.dumps(document)) as response:
            refusal = "" if response.status in (201, 409) else f"{path}: {response.status} {response.read()[:200]!r}"
        # A Service that exists is rejected for its address, which it has itself, before its name is checked.
        if refusal and not self._path_responds_ok(f"{path}/{document['metadata']['name']}", timeout_s):
            raise http.client.HTTPException(refusal)

    def apply(self, path: str, document: Document, *, manager: str, timeout_s: float = 10.0) -> None:
        """Create or change an object by server-side apply. `manager` gets all of its fields. Raises HTTPException."""
        content = {"Content-Type": "application/apply-patch+yaml"}
        query = f"?fieldManager={manager}&force=true"
        with self._request("PATCH", path + query, timeout_s, json.dumps(document), content) as response:
            if response.status not in (200, 201):
                raise http.client.HTTPException(f"{path}: {response.status} {response.read()[:200]!r}")

    def patch(self, path: str, changes: Document, timeout_s: float = 5.0) -> None:
        """Change an object by a JSON merge patch. A missing object is not an error. Raises HTTPException."""
        content = {"Content-Type": "application/merge-patch+json"}
        with self._request("PATCH", path, timeout_s, json.dumps(changes), content) as response:
            if response.status not in (200, 404):
                raise http.client.HTTPException(f"{path}: {response.status} {response.read()[:200]!r}")

    def send(
        self, method: str, path: str, document: Document | None, timeout_s: float, *, patch_type: str = ""
    ) -> tuple[int, Document]:
        """Make a request, and return the status and the document of its response.

        `patch_type` is the media type of a patch. The default is a JSON merge patch.
        """
        headers = {"Content-Type": patch_type or "application/merge-patch+json"} if method == "PATCH" else {}
        body = None if document is None else json.dumps(document)
        with self._request(method, path, timeout_s, body, headers) as response:
            text = response.read()
            if response.status >= 400 and not text.startswith(b"{"):  # An unknown API group gets plain text.
                return response.status, {"message": text.decode(errors="replace").strip()}
            return response.status, json.loads(text)

    def watch(self, path: str, timeout_s: float) -> Iterator[Document]:
        """Yield the events of a watch until the server ends it. Raises TimeoutError if there is no event for
        `timeout_s`."""
        with self._open_get_response(path, timeout_s) as response:
            if response.status != 200:
                raise http.client.HTTPException(f"{path}: {response.status}")
            while line := response.readline():
                yield json.loads(line)

    def _path_responds_ok(self, path: str, timeout_s: float) -> bool:
        with self._open_get_response(path, timeout_s) as response:
            return response.status == 200

    def _open_get_response(
        self, path: str, timeout_s: float
    ) -> contextlib.AbstractContextManager[http.client.HTTPResponse]:
        return self._request("GET", path, timeout_s)

    @contextlib.contextmanager
    def _request(
        self,
        method: str,
        path: str,
        timeout_s: float,
        body: str | None = None,
        headers: Mapping[str, str] | None = None,
    ) -> Iterator[http.client.HTTPResponse]:
        headers = (
            {"Accept": "application/json", "User-Agent": "minik8s"}
            | ({"Content-Type": "application/json"} if body else {})
            | dict(headers or {})
        )
        with self._client.request(method, path, body.encode() if body else None, headers, timeout_s) as response:
            yield response
            if self._keeps_alive and response.length is not None:  # A watch has no length, and may not end.
                response.read()


def read_node_readiness(api: ApiClient, timeout_s: float = 5.0) -> tuple[dict[str, bool], str]:
    """Return whether each node is Ready, and the resourceVersion of the list. `timeout_s` is for each of its pages."""
    readiness: dict[str, bool] = {}
    query = ""
    while True:
        page = api.get(f"/api/v1/nodes?limit={_PAGE_NODES}{query}", timeout_s)
        readiness |= {node["metadata"]["name"]: is_ready(node) for node in page["items"]}
        if not (token := page["metadata"].get("continue")):
            return readiness, page["metadata"]["resourceVersion"]
        query = f"&continue={quote(token, safe='')}"
