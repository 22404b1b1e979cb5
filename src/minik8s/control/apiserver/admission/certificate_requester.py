"""The admission plugin CertificateRequester: records the user who creates a CertificateSigningRequest."""

from minik8s.api.documents import Document
from minik8s.control.apiserver.request.admission import AdmissionAttributes, AdmissionPlugin


class CertificateRequester(AdmissionPlugin):
    """Sets the user of a CertificateSigningRequest from the request, as kube-apiserver does."""

    on_create = ("certificatesigningrequests.certificates.k8s.io",)

    async def prepare(self, document: Document, attributes: AdmissionAttributes) -> None:
        """Overwrites what the client or a webhook has set."""
        spec = document.setdefault("spec", {})
        for field in ("username", "uid", "extra", "groups"):
            spec.pop(field, None)
        spec.update(attributes.user.to_user_info())
