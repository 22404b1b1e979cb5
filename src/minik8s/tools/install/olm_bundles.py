"""Makes the objects that the Operator Lifecycle Manager (OLM) would create for a ClusterServiceVersion. Pure.

The operator is installed for all namespaces if it supports that, and otherwise for its own.
"""

from collections.abc import Iterator, Sequence
from contextlib import suppress

from minik8s.api.documents import Document
from minik8s.tools.install.manifest_lookup import of_kind, workloads
from minik8s.tools.install.stand_ins import RBAC, role_binding


def with_installed_objects(documents: Sequence[Document], namespace: str) -> list[Document]:
    """Return the objects of a bundle, with Deployments and roles in place of its ClusterServiceVersion.

    Other manifests are returned as they are, and so is a bundle that is incomplete or has webhooks.
    """
    versions = of_kind(documents, "ClusterServiceVersion")
    if len(versions) == 1 and not workloads(documents):
        with suppress(AttributeError, KeyError, TypeError):
            if not versions[0]["spec"].get("webhookdefinitions"):
                others = [document for document in documents if document not in versions]
                accounts = {account["metadata"]["name"] for account in others if account["kind"] == "ServiceAccount"}
                return [*others, *_objects(versions[0], namespace, {"default", *accounts})]
    return [*documents]


def _objects(version: Document, namespace: str, existing_accounts: set[str]) -> Iterator[Document]:
    strategy = version["spec"]["install"]["spec"]
    is_global = {"type": "AllNamespaces", "supported": True} in (version["spec"].get("installModes") or ())
    grants = [("ClusterRole", grant) for grant in strategy.get("clusterPermissions") or ()]
    grants += [("ClusterRole" if is_global else "Role", grant) for grant in strategy.get("permissions") or ()]
    for name in sorted({grant["serviceAccountName"] for _, grant in grants} - existing_accounts):
        yield {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": name}}
    for number, (kind, grant) in enumerate(grants):
        account = grant["serviceAccountName"]
        name = f"{account}-{number}"
        yield {"apiVersion": f"{RBAC}/v1", "kind": kind, "metadata": {"name": name}, "rules": grant["rules"]}
        yield role_binding(name, kind, name, {"kind": "ServiceAccount", "name": account, "namespace": namespace})
    # As in OLM, the pods get the annotations of the ClusterServiceVersion, from which they read their namespaces.
    annotations = {key: str(value) for key, value in (version["metadata"].get("annotations") or {}).items()}
    annotations |= {"olm.targetNamespaces": "" if is_global else namespace, "olm.operatorNamespace": namespace}
    for entry in strategy["deployments"]:
        yield _deployment(entry, annotations)


def _deployment(entry: Document, pod_annotations: dict[str, str]) -> Document:
    """Return the Deployment for an entry of the install strategy."""
    template = entry["spec"]["template"]
    annotations = (template["metadata"].get("annotations") or {}) | pod_annotations
    metadata = template["metadata"] | {"annotations": annotations}
    spec = entry["spec"] | {"template": template | {"metadata": metadata}}
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": entry["name"]}, "spec": spec}
