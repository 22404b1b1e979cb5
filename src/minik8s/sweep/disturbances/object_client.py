"""Reads and changes the objects of a run as an administrator. It is faster than kubectl, which is a process."""

from functools import cached_property
from http.client import HTTPException

from minik8s.api.documents import Document
from minik8s.cluster.clients.api import ApiClient
from minik8s.install.apply_objects import REQUEST_S, TargetCluster, admin_client


class RequestDeniedByCluster(Exception):
    """The cluster does not allow a request, for example because of a webhook. The message contains the reason."""


class ObjectClient:
    """Its methods take an object, of which they need the version, kind and name. They raise RequestDeniedByCluster."""

    def __init__(self, cluster: TargetCluster) -> None:
        self._cluster = cluster
        self._resources: dict[str, list[Document]] = {}  # by API version

    def get(self, document: Document) -> Document | None:
        """Return the current state of an object; None if it does not exist."""
        return self._send_request("GET", self._object_path(document))

    def list_objects(self, version: str, kind: str, namespace: str = "") -> list[Document]:
        """Return the objects of a kind."""
        one = {"apiVersion": version, "kind": kind}
        listed = self._send_request("GET", self._collection_path(one | {"metadata": {"namespace": namespace}})) or {}
        return [one | each for each in listed.get("items", ())]

    def create(self, document: Document, *, is_dry_run: bool = False) -> Document:
        """Create an object, and return it as it is stored."""
        return self._send_request("POST", self._collection_path(document) + "?dryRun=All" * is_dry_run, document) or {}

    def patch(self, document: Document, merge_patch: Document) -> None:
        """Change an object, unless it does not exist."""
        self._send_request("PATCH", self._object_path(document), merge_patch)

    def patch_status(self, document: Document, status: Document) -> None:
        """Change the status of an object, unless it does not exist."""
        self._send_request("PATCH", f"{self._object_path(document)}/status", {"status": status})

    def delete(self, document: Document, *, is_forced: bool = False, propagation: str = "Background") -> None:
        """Begin the deletion of an object and its dependents, unless it does not exist."""
        query = f"?propagationPolicy={propagation}" + "&gracePeriodSeconds=0" * is_forced
        self._send_request("DELETE", self._object_path(document) + query)

    def evict(self, pod: Document) -> None:
        """Evict a pod, if its disruption budget allows it."""
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod["metadata"]["name"]}}
        self._send_request("POST", f"{self._object_path(pod)}/eviction", eviction)

    @cached_property
    def _api(self) -> ApiClient:
        return admin_client(self._cluster)

    def _object_path(self, document: Document) -> str:
        return f"{self._collection_path(document)}/{document['metadata']['name']}"

    def _collection_path(self, document: Document) -> str:
        version, namespace = document["apiVersion"], document["metadata"].get("namespace")
        root = "/api/v1" if version == "v1" else f"/apis/{version}"
        if version not in self._resources:
            self._resources[version] = self._api.get(root, REQUEST_S)["resources"]
        served = (each for each in self._resources[version] if "/" not in each["name"])
        resource = next(each for each in served if each["kind"] == document["kind"])
        place = f"/namespaces/{namespace}" if namespace and resource["namespaced"] else ""
        return f"{root}{place}/{resource['name']}"

    def _send_request(self, method: str, path: str, body: Document | None = None) -> Document | None:
        status, response = self._api.send(method, path, body, REQUEST_S)
        if status < 400:
            return response
        if status == 404 and method != "POST":
            return None
        message = response.get("message", "")
        if status < 500 or "webhook" in message:
            raise RequestDeniedByCluster(message)
        raise HTTPException(f"{method} {path}: {status} {message}")
