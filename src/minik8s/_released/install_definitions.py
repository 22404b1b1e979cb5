"""Definitions of `install` whose successors take other arguments."""

from collections.abc import Callable, Sequence
from inspect import signature

from minik8s.api.documents import Document
from minik8s.install.cert_manager import with_issued_certificates
from minik8s.install.certificate_issuing import IssuedCertificate


def with_certificates(
    documents: Sequence[Document], namespace: str, issue: Callable[..., tuple[bytes, bytes, bytes]]
) -> list[Document]:
    """Replaces each Certificate by a Secret. `issue` takes a name and the hosts, or a name, a spec and a signer."""

    def issue_for_spec(name: str, spec: Document, signer: IssuedCertificate | None) -> IssuedCertificate:
        try:
            signature(issue).bind(name, ())
        except TypeError:
            return IssuedCertificate(*issue(name, spec, signer))
        hosts = [*(spec.get("dnsNames") or ()), *(spec.get("ipAddresses") or ())]
        return IssuedCertificate(*issue(f"{name.partition('.')[0]}.{spec['secretName']}", hosts))

    return with_issued_certificates(documents, namespace, issue_for_spec)
