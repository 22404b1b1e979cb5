"""Does what cert-manager would do with an operator's manifests: issues Certificates, and injects their CA. Pure.

An issuer of the type `ca` signs with its Certificate. One certificate authority stands for all other issuers, and
for OpenShift's service CA.
"""

import base64
import copy
import re
from collections.abc import Callable, Iterator, Mapping, Sequence

from minik8s.api.documents import Document, annotations_of
from minik8s.tools.install.certificate_issuing import IssuedCertificate
from minik8s.tools.install.errors import InstallError
from minik8s.tools.install.manifest_lookup import (
    api_group_of,
    namespace_and_name,
    of_kind,
    services_called_by_apiserver,
    webhook_client_configs,
    workloads,
)

Issue = Callable[[str, Document, IssuedCertificate | None], IssuedCertificate]
"""Issues a certificate, given a unique name, the spec of its Certificate, and the CA that signs it, if one is named."""
_GROUP = "cert-manager.io"
_FROM_CERTIFICATE = f"{_GROUP}/inject-ca-from"
_FROM_SECRET = f"{_GROUP}/inject-ca-from-secret"
_OPENSHIFT_SECRET = re.compile(r"service\.(alpha|beta)\.openshift\.io/serving-cert-secret-name")
_OPENSHIFT_INJECTION = "service.beta.openshift.io/inject-cabundle"
_ALLOWS_INJECTION = f"{_GROUP}/allow-direct-injection"


def with_issued_certificates(documents: Sequence[Document], namespace: str, issue: Issue) -> list[Document]:
    """Return the objects with a Secret in place of each Certificate, without issuers, and with the CA injected.

    `namespace` is for objects that name none. Raises InstallError if a webhook names a Certificate that is missing.
    """
    documents = _with_openshift_certificates(_with_implied_certificate(documents, namespace), namespace)
    issued = _issue_all(documents, namespace, issue)
    secrets = {namespace_and_name(secret, namespace): secret for secret in issued.values()}
    replaced = [secret for secret in of_kind(documents, "Secret") if namespace_and_name(secret, namespace) in secrets]
    others = [document for document in documents if api_group_of(document) != _GROUP and document not in replaced]
    # The Secrets by the annotation that refers to them: its key, and its value NAMESPACE/NAME.
    sources = {(_FROM_CERTIFICATE, name): secret for name, secret in issued.items()}
    for secret in [*secrets.values(), *of_kind(others, "Secret")]:
        sources[_FROM_SECRET, "/".join(namespace_and_name(secret, namespace))] = secret
    return [*secrets.values(), *(_inject_ca_bundle(document, sources) for document in others)]


def injected_secret_name(document: Document) -> str:
    """Return `NAMESPACE/NAME` of the Secret whose CA the webhooks of an object get; empty if there is none."""
    annotations = annotations_of(document)
    is_injected = _FROM_CERTIFICATE not in annotations and any(webhook_client_configs(document))
    return str(annotations.get(_FROM_SECRET) or "") if is_injected else ""


def with_ca_of_secret(document: Document, secret: Document) -> Document | None:
    """Return an object with the CA of a Secret in its webhooks; None if the Secret has none yet.

    Raises InstallError if the Secret does not allow that.
    """
    text = (secret.get("stringData") or {}).get("ca.crt")
    bundle = base64.b64encode(text.encode()).decode() if text else (secret.get("data") or {}).get("ca.crt")
    if not bundle:
        return None
    if injected_secret_name(document) and annotations_of(secret).get(_ALLOWS_INJECTION) != "true":
        raise InstallError(
            f"{document['kind']} {document['metadata']['name']} takes its CA from the Secret "
            f'{injected_secret_name(document)}, but cert-manager only allows that with {_ALLOWS_INJECTION}: "true" '
            "among the annotations of the Secret"
        )
    document = copy.deepcopy(document)
    for config in webhook_client_configs(document):
        config["caBundle"] = bundle
    return document


def _issue_all(documents: Sequence[Document], namespace: str, issue: Issue) -> dict[str, Document]:
    """Return the Secret of each Certificate, by `NAMESPACE/NAME` of the Certificate."""
    resources = _cert_manager_resources(documents)
    certificates = of_kind(resources, "Certificate")
    issued: dict[tuple[str, str], IssuedCertificate] = {}

    def issue_once(certificate: Document, signers_max: int) -> IssuedCertificate:
        key = namespace_and_name(certificate, namespace)
        if key not in issued:
            # The chain of signers has a limit, because issuers may form a cycle.
            authority = _signing_certificate(certificate, resources, namespace) if signers_max else None
            signer = issue_once(authority, signers_max - 1) if authority else None
            issued[key] = issue(".".join(key), certificate["spec"], signer)
        return issued[key]

    secrets = {}
    for certificate in certificates:
        certificate_namespace, name = namespace_and_name(certificate, namespace)
        signed = issue_once(certificate, len(certificates))
        secrets[f"{certificate_namespace}/{name}"] = _certificate_secret(
            certificate["spec"], certificate_namespace, signed
        )
    return secrets


def _cert_manager_resources(documents: Sequence[Document]) -> list[Document]:
    return [document for document in documents if api_group_of(document) == _GROUP]


def _signing_certificate(certificate: Document, resources: Sequence[Document], namespace: str) -> Document | None:
    """Return the Certificate whose Secret the issuer of another one signs with."""
    reference = certificate["spec"].get("issuerRef") or {}
    issuer_kind = reference.get("kind") or "Issuer"
    if issuer_kind == "Issuer":  # Unlike a ClusterIssuer, it sees only its own namespace.
        issuer_namespace, _ = namespace_and_name(certificate, namespace)
        resources = [
            resource for resource in resources if namespace_and_name(resource, namespace)[0] == issuer_namespace
        ]

    issuers = [
        issuer for issuer in of_kind(resources, issuer_kind) if issuer["metadata"]["name"] == reference.get("name")
    ]
    ca_secrets = [(issuer["spec"].get("ca") or {}).get("secretName") for issuer in issuers]
    for candidate in of_kind(resources, "Certificate"):
        if candidate["spec"].get("isCA") and candidate["spec"]["secretName"] in ca_secrets:
            return candidate
    return None


def _with_openshift_certificates(documents: Sequence[Document], namespace: str) -> Sequence[Document]:
    """Add a Certificate for each Service that asks OpenShift for one, and mark the webhooks that ask for its CA."""
    existing = of_kind(_cert_manager_resources(documents), "Certificate")
    provided_secrets = {certificate["spec"]["secretName"] for certificate in existing}
    certificates = []
    for service in of_kind(documents, "Service"):
        service_namespace, name = namespace_and_name(service, namespace)
        host = f"{name}.{service_namespace}.svc"
        for key, secret in annotations_of(service).items():
            if _OPENSHIFT_SECRET.fullmatch(key) and secret not in provided_secrets:
                certificates.append(_certificate(service_namespace, secret, [host, f"{host}.cluster.local"]))
    if not certificates:
        return documents

    documents = copy.deepcopy(documents)
    source = "/".join(namespace_and_name(certificates[0], namespace))  # Any will do, as they have the same CA.
    for document in documents:
        annotations = document["metadata"].get("annotations") or {}
        if annotations.get(_OPENSHIFT_INJECTION) == "true":
            annotations.setdefault(_FROM_CERTIFICATE, source)
    return [*certificates, *documents]


def _certificate(namespace: str, secret: str, hosts: Sequence[str]) -> Document:
    return {
        "apiVersion": f"{_GROUP}/v1",
        "kind": "Certificate",
        "metadata": {"name": secret, "namespace": namespace},
        "spec": {"secretName": secret, "dnsNames": hosts},
    }


def _with_implied_certificate(documents: Sequence[Document], namespace: str) -> Sequence[Document]:
    """Add a Certificate if a pod mounts one that nothing provides. Projects for OLM expect OLM to provide it."""
    present = {namespace_and_name(secret, namespace) for secret in of_kind(documents, "Secret")}
    missing = [key for key in _serving_secrets(documents, namespace) if key not in present]
    configs = [config for document in documents for config in webhook_client_configs(document)]
    has_source = bool(_cert_manager_resources(documents)) or any(config.get("caBundle") for config in configs)
    if has_source or not (missing and configs):
        return documents

    secret_namespace, name = missing[0]
    services = services_called_by_apiserver(documents)
    hosts = sorted({f"{service}.{service_namespace}.svc" for service_namespace, service, _ in services})
    documents = copy.deepcopy(documents)
    injection = {_FROM_CERTIFICATE: f"{secret_namespace}/{name}"}
    for document in documents:
        if any(webhook_client_configs(document)):
            document["metadata"]["annotations"] = injection | (document["metadata"].get("annotations") or {})
    return [_certificate(secret_namespace, name, hosts), *documents]


def _serving_secrets(documents: Sequence[Document], namespace: str) -> Iterator[tuple[str, str]]:
    """Yield the Secrets that pods mount where controller-runtime looks for its certificate."""
    for workload in workloads(documents):
        pod = workload["spec"]["template"]["spec"]
        mounts = [mount for container in pod["containers"] for mount in container.get("volumeMounts") or ()]
        names = {mount["name"] for mount in mounts if mount["mountPath"].rstrip("/").endswith("/serving-certs")}
        for volume in pod.get("volumes") or ():
            secret = volume.get("secret")
            if volume["name"] in names and secret and not secret.get("optional"):
                yield namespace_and_name(workload, namespace)[0], secret["secretName"]


def _certificate_secret(spec: Document, namespace: str, issued: IssuedCertificate) -> Document:
    name = spec["secretName"]
    pems = {"tls.crt": issued.certificate, "tls.key": issued.key, "ca.crt": issued.ca}
    return {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {**(spec.get("secretTemplate") or {}), "name": name, "namespace": namespace},
        "type": "kubernetes.io/tls",
        "data": {key: base64.b64encode(pem).decode() for key, pem in pems.items()},
    }


def _inject_ca_bundle(document: Document, sources: Mapping[tuple[str, str], Document]) -> Document:
    annotations = document["metadata"].get("annotations") or {}
    key = next((key for key in (_FROM_CERTIFICATE, _FROM_SECRET) if key in annotations), None)
    if key is None or not any(webhook_client_configs(document)):
        return document
    if (key, annotations[key]) not in sources:
        if key == _FROM_SECRET:
            return document  # The operator may write the Secret.
        if document["kind"] == "CustomResourceDefinition" and len(document["spec"]["versions"]) == 1:
            return document  # Its webhook is never called.
        raise InstallError(
            f"{document['kind']} {document['metadata']['name']} has the annotation {key}: {annotations[key]}, but the "
            "manifests contain no such Certificate. The API server could not call this webhook"
        )
    return with_ca_of_secret(document, sources[key, annotations[key]]) or document
