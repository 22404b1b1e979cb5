"""An object of a kustomization, and the content hash that is appended to the names of ConfigMaps and Secrets."""

import hashlib
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from minik8s.api.encoding.go_format import encode_go_json
from minik8s.kubectl.connection.errors import CommandError

Document = dict[str, Any]
_CLUSTER_WIDE = {
    *("Namespace", "Node", "PersistentVolume", "ClusterRole", "ClusterRoleBinding", "CustomResourceDefinition"),
    *("APIService", "StorageClass", "PriorityClass", "IngressClass", "RuntimeClass", "CSIDriver"),
    *("ValidatingWebhookConfiguration", "MutatingWebhookConfiguration", "CertificateSigningRequest"),
    *("ValidatingAdmissionPolicy", "ValidatingAdmissionPolicyBinding"),
}
_UNSPELLABLE = str.maketrans("013ae", "ghkmt")  # as upstream, so that the hash contains no words


@dataclass
class KustomizedObject:
    """An object while it passes through the layers of a kustomization.

    `names` contains all names that it has had, because patches of any layer can refer to it by one of them.
    `namespaces` are those that it has had, with `default` for none. Generators refer to it by one of them.
    """

    document: Document
    is_hashed: bool = False
    names: set[str] = field(default_factory=set)
    namespaces: set[str] = field(default_factory=set)

    def __post_init__(self) -> None:
        self.names.add(self.name)
        self.namespaces.add(self.document["metadata"].get("namespace") or "default")

    @property
    def kind(self) -> str:
        return str(self.document["kind"])

    @property
    def name(self) -> str:
        return str(self.document["metadata"]["name"])

    @property
    def is_namespaced(self) -> bool:
        return self.kind not in _CLUSTER_WIDE


def resolve_file_path(directory: Path, name: str) -> Path:
    """Returns the path of a file in a kustomization.

    Raises CommandError for files outside of its directory, so that a foreign kustomization cannot read them.
    """
    path = directory / name
    if not path.resolve().is_relative_to(directory.resolve()):
        raise CommandError(f"security; file '{path}' is not in or below '{directory}'")
    return path


def content_hash(document: Document, name: str = "") -> str:
    """Returns ten characters that depend on the content of a ConfigMap or Secret.

    `name` is part of the hash in kubectl, but not in kustomize.
    """
    kinds = {"type": document.get("type", "")} if document["kind"] == "Secret" else {}
    content = {"kind": document["kind"], "name": name, "data": document.get("data") or "", **kinds}
    if document.get("binaryData"):
        content["binaryData"] = document["binaryData"]
    return hashlib.sha256(encode_go_json(content).encode()).hexdigest()[:10].translate(_UNSPELLABLE)
