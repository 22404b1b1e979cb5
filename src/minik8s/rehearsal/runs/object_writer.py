"""Creates, changes and deletes objects in a fork, and returns the API server's refusals instead of raising them."""

from pathlib import Path
from urllib.parse import quote

from minik8s.cluster.clients.api import ApiClient
from minik8s.install.manifest_lookup import is_built_in
from minik8s.kubectl import apply_patch
from minik8s.kubectl.connection.openapi import kind_schema, takes_strategic_patches
from minik8s.rehearsal.errors import RehearsalError
from minik8s.rehearsal.observation.cluster_state import Document, reference_to
from minik8s.rehearsal.setup.versions import Installer, ServedKinds

REQUEST_S = 60.0
_QUERIES = {
    Installer.KUBECTL: "?fieldValidation=Strict",
    Installer.HELM_3: "?fieldValidation=Ignore",
    Installer.HELM_4: "?fieldValidation=Strict&fieldManager=helm",
}
_APPLY = "application/apply-patch+yaml"
_STRATEGIC = "application/strategic-merge-patch+json"


class ObjectWriter:
    """A client for the objects of a source. Its methods return the message of a refusal, and "" if there is none."""

    def __init__(
        self,
        api: ApiClient,
        served: ServedKinds,
        schemas: dict[str, Document],
        kubeconfig: Path,
        *,
        is_copy: bool = False,
    ) -> None:
        """`schemas` is a cache of OpenAPI documents, which all forks of a rehearsal share."""
        # Copied objects have no managedFields, so each field that an apply changes would be a conflict.
        self._force = "&force=true" if is_copy else ""
        self._api, self._served, self._schemas = api, served, schemas
        self.kubeconfig = kubeconfig  # for Helm, which reads the same fork

    def read(self, document: Document) -> Document | None:
        """Return the current version of an object; None if it does not exist."""
        status, response = self._api.send("GET", self._path(document), None, REQUEST_S)
        return response if status == 200 else None

    def create(self, document: Document, installer: Installer = Installer.KUBECTL) -> str:
        """Create an object. Helm 4 applies it, and so changes an object that exists."""
        body, query = apply_patch.without_nulls(document), _QUERIES[installer]
        if installer is Installer.HELM_4:
            return self._send("PATCH", self._path(document) + query + self._force, body, _APPLY)
        return self._send("POST", self._path(document).rpartition("/")[0] + query, body)

    def update(
        self, applied: Document, wanted: Document, current: Document, installer: Installer = Installer.KUBECTL
    ) -> str:
        """Change an object. Helm 3 and `kubectl apply` send a patch from what was applied to what is wanted."""
        if installer is Installer.HELM_4:
            return self.create(wanted, installer)
        if not (patch := apply_patch.merge_patch(applied, wanted, current)):
            return ""
        path = self._path(wanted) + _QUERIES[installer]
        if not is_built_in(wanted) or not (schema := self._merge_schema(wanted)):
            return self._send("PATCH", path, patch)
        return self._send("PATCH", path, apply_patch.strategic_patch(applied, wanted, current, schema), _STRATEGIC)

    def patch(self, document: Document, patch: Document) -> str:
        """Change an object by a JSON merge patch."""
        return self._send("PATCH", self._path(document), patch)

    def delete(self, document: Document) -> str:
        """Begin the deletion of an object. The garbage collector deletes what it owns."""
        return self._send("DELETE", self._path(document), {"propagationPolicy": "Background"}, accepted=404)

    def evict(self, pod: Document) -> str:
        """Ask for the eviction of a pod."""
        _, namespace, name = reference_to(pod)
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name, "namespace": namespace}}
        return self._send("POST", f"{self._path(pod)}/eviction", eviction, accepted=404)

    def _send(self, method: str, path: str, body: Document, patch_type: str = "", *, accepted: int = 200) -> str:
        status, response = self._api.send(method, path, body, REQUEST_S, patch_type=patch_type)
        return "" if status < 300 or status == accepted else str(response.get("message") or f"status {status}")

    def _path(self, document: Document) -> str:
        _, namespace, name = reference_to(document)
        resource = self._served[document["apiVersion"], document["kind"]]
        group = f"/apis/{resource.api_version}" if resource.group else "/api/v1"
        place = f"/namespaces/{quote(str(namespace), safe='')}" if resource.is_namespaced else ""
        return f"{group}{place}/{resource.plural}/{quote(str(name), safe='')}"

    def _merge_schema(self, document: Document) -> apply_patch.MergeSchema | None:
        """Return the merge keys of an object's lists; None for a custom resource."""
        version, resource = document["apiVersion"], self._served[document["apiVersion"], document["kind"]]
        if version not in self._schemas:
            self._schemas[version] = self._api.get(
                f"/openapi/v3/{'apis' if resource.group else 'api'}/{version}", REQUEST_S
            )
        openapi = self._schemas[version]
        is_custom = not takes_strategic_patches(openapi, resource)
        return None if is_custom else apply_patch.MergeSchema(openapi, kind_schema(openapi, resource))


def require_success(refusal: str, action: str) -> None:
    """Raise RehearsalError if the cluster has refused something that an event cannot do without."""
    if refusal:
        raise RehearsalError(f"cannot {action}: {refusal}")
