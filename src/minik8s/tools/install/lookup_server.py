"""A read-only API server for one call of `helm template`, in which the `lookup` of a chart finds some objects.

It listens on the loopback interface, and only answers below a random path, because the objects may be Secrets.
"""

import base64
import json
import secrets
import threading
from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer
from urllib.parse import unquote, urlsplit

from minik8s.api.documents import Document
from minik8s.api.kinds import ALL

_POLL_S = 0.01
_NOT_FOUND = {"apiVersion": "v1", "kind": "Status", "status": "Failure", "reason": "NotFound", "code": 404}


class LookupAnswers:
    """What a cluster with some objects answers to the reads of Helm. Pure."""

    def __init__(
        self, objects: Sequence[Document], namespace: str, api_versions: Collection[str], kubernetes_version: str
    ) -> None:
        """`namespace` is for the objects that name none. `api_versions` has custom kinds as `group/version/Kind`."""
        self._objects = objects
        self._namespace = namespace
        self._version = kubernetes_version.removeprefix("v")
        self._resources: dict[str, list[Document]] = {}  # as discovery lists them
        for (api_version, name), kind in ALL.items():
            self._add_resource(api_version, name, kind.plural, is_namespaced=kind.namespaced)
        for custom in api_versions:
            api_version, _, name = custom.rpartition("/")
            if "/" in api_version and (api_version, name) not in ALL:
                self._add_resource(api_version, name, f"{name.lower()}s", is_namespaced=True)

    def get(self, path: str) -> Document | None:
        """Return the document at a path; None if there is none."""
        match [unquote(part) for part in path.strip("/").split("/")]:
            case ["version"]:
                major, minor = self._version.split(".")[:2]
                return {"major": major, "minor": minor, "gitVersion": f"v{self._version}"}
            case ["api"]:
                return {"kind": "APIVersions", "versions": ["v1"]}
            case ["apis"]:
                return {"apiVersion": "v1", "kind": "APIGroupList", "groups": self._groups()}
            case ["api", version, *rest]:
                return self._get_in_api_version(version, rest)
            case ["apis", group, version, *rest]:
                return self._get_in_api_version(f"{group}/{version}", rest)
        return None

    def _add_resource(self, api_version: str, kind: str, plural: str, *, is_namespaced: bool) -> None:
        resource = {"name": plural, "kind": kind, "namespaced": is_namespaced, "verbs": ["get", "list"]}
        self._resources.setdefault(api_version, []).append(resource)

    def _groups(self) -> list[Document]:
        versions_by_group: dict[str, list[Document]] = {}
        for api_version in self._resources:
            group, _, version = api_version.rpartition("/")
            if group:
                versions_by_group.setdefault(group, []).append({"groupVersion": api_version, "version": version})
        return [
            {"name": group, "versions": versions, "preferredVersion": versions[0]}
            for group, versions in versions_by_group.items()
        ]

    def _get_in_api_version(self, api_version: str, parts: Sequence[str]) -> Document | None:
        """Return the document at `[namespaces/NAMESPACE/]PLURAL[/NAME]`; without parts, the list of resources."""
        if not (resources := self._resources.get(api_version)):
            return None
        if not parts:
            return {"apiVersion": "v1", "kind": "APIResourceList", "groupVersion": api_version, "resources": resources}
        namespace = ""
        if parts[0] == "namespaces" and len(parts) > 2:
            _, namespace, *parts = parts
        plural, *name = parts
        resource = next((resource for resource in resources if resource["name"] == plural), None)
        if not resource:
            return None
        items = self._list_objects(api_version, resource, namespace)
        if name:
            return next((item for item in items if item["metadata"]["name"] == name[0]), None)
        return {"apiVersion": api_version, "kind": f"{resource['kind']}List", "metadata": {}, "items": items}

    def _list_objects(self, api_version: str, resource: Document, namespace: str) -> list[Document]:
        """Return the objects of a resource in a namespace, or in all namespaces for ""."""
        items = []
        for document in self._objects:
            if (document["apiVersion"], document["kind"]) != (api_version, resource["kind"]):
                continue
            own_namespace = document["metadata"].get("namespace") or self._namespace
            if resource["namespaced"]:
                document = document | {"metadata": document["metadata"] | {"namespace": own_namespace}}
            if namespace in ("", own_namespace):
                items.append(_with_encoded_data(document))
        return items


@contextmanager
def serving_lookups(answers: LookupAnswers) -> Iterator[str]:
    """Serve during the block, which gets the URL."""
    prefix = f"/{secrets.token_hex(16)}"

    class LookupConnection(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            path = urlsplit(self.path).path
            is_allowed = secrets.compare_digest(path[: len(prefix)].encode(), prefix.encode())
            document = answers.get(path.removeprefix(prefix)) if is_allowed else None
            self.send_response(200 if document else 404)
            self.send_header("Content-Type", "application/json")
            self.end_headers()
            self.wfile.write(json.dumps(document or _NOT_FOUND).encode())

        def log_message(self, format: str, *args: object) -> None:
            """Log nothing."""

    class LookupServer(ThreadingTCPServer):
        daemon_threads = True
        request_queue_size = 128  # Helm asks for all API groups at once.

    with LookupServer(("127.0.0.1", 0), LookupConnection) as server:
        threading.Thread(target=server.serve_forever, args=(_POLL_S,), name="minik8s-lookups", daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_address[1]}{prefix}"
        finally:
            server.shutdown()


def _with_encoded_data(document: Document) -> Document:
    """Return a Secret as the API server stores it, with its `stringData` in `data`."""
    texts = document.get("stringData")
    if document["kind"] != "Secret" or not isinstance(texts, dict):
        return document
    encoded = {key: base64.b64encode(str(text).encode()).decode() for key, text in texts.items()}
    stored = {field: value for field, value in document.items() if field != "stringData"}
    return stored | {"data": (document.get("data") or {}) | encoded}
