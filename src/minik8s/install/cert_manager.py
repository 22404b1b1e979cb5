"""Does what cert-manager would do with an operator's manifests: issues Certificates, and injects their CA. Pure.

One certificate authority stands for all issuers.
"""

import base64
import copy
from collections.abc import Callable, Sequence

from minik8s.install.errors import InstallError
from minik8s.install.manifest_lookup import Document, api_group_of, client_configs, namespace_and_name

Issue = Callable[[str, Sequence[str]], tuple[bytes, bytes, bytes]]
"""Returns a certificate, its key and the certificate of its CA, given a unique name and the hosts."""
_GROUP = "cert-manager.io"
_FROM_CERTIFICATE, _FROM_SECRET = f"{_GROUP}/inject-ca-from", f"{_GROUP}/inject-ca-from-secret"


def with_certificates(documents: Sequence[Document], namespace: str, issue: Issue) -> list[Document]:
    """Return the objects with a Secret in place of each Certificate, without issuers, and with the CA injected.

    `namespace` is for objects that name none. Raises InstallError if a webhook names a Certificate that is missing.
    """
    secrets: dict[tuple[str, str], Document] = {}
    sources: dict[tuple[str, str], str] = {}  # annotation and its value → CA
    for document in documents:
        if (api_group_of(document), document["kind"]) == (_GROUP, "Certificate"):
            own, name = namespace_and_name(document, namespace)
            secret = _certificate_secret(document["spec"], own, issue)
            secrets[namespace_and_name(secret, own)] = secret
            sources[_FROM_CERTIFICATE, f"{own}/{name}"] = secret["data"]["ca.crt"]
            sources[_FROM_SECRET, "/".join(namespace_and_name(secret, own))] = secret["data"]["ca.crt"]
    others = [
        _inject_ca_bundle(each, sources)
        for each in documents
        if api_group_of(each) != _GROUP
        and not (each["kind"] == "Secret" and namespace_and_name(each, namespace) in secrets)
    ]
    return [*secrets.values(), *others]


def _certificate_secret(spec: Document, namespace: str, issue: Issue) -> Document:
    name = spec["secretName"]
    hosts = [*(spec.get("dnsNames") or ()), *(spec.get("ipAddresses") or ())]
    pems = (base64.b64encode(pem).decode() for pem in issue(f"{namespace}.{name}", hosts))
    return {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {**(spec.get("secretTemplate") or {}), "name": name, "namespace": namespace},
        "type": "kubernetes.io/tls",
        "data": dict(zip(("tls.crt", "tls.key", "ca.crt"), pems, strict=True)),
    }


def _inject_ca_bundle(document: Document, sources: dict[tuple[str, str], str]) -> Document:
    annotations = document["metadata"].get("annotations") or {}
    key = next((key for key in (_FROM_CERTIFICATE, _FROM_SECRET) if key in annotations), None)
    if key is None or not any(client_configs(document)):
        return document
    if (key, annotations[key]) not in sources:
        if document["kind"] == "CustomResourceDefinition" and len(document["spec"]["versions"]) == 1:
            return document  # Its webhook is never called.
        raise InstallError(
            f"{document['kind']} {document['metadata']['name']} has the annotation {key}: {annotations[key]}, but the "
            "manifests contain no such Certificate. The API server could not call this webhook"
        )
    document = copy.deepcopy(document)
    for config in client_configs(document):
        config["caBundle"] = sources[key, annotations[key]]
    return document
