"""The admission plugin DenyServiceExternalIPs: rejects new external IPs of Services (CVE-2020-8554)."""

from minik8s.api.documents import Document
from minik8s.control.apiserver.request.admission import AdmissionAttributes, AdmissionPlugin


class DenyServiceExternalIPs(AdmissionPlugin):
    """Rejects Services with new `externalIPs`; existing ones may stay. Disabled by default, as upstream."""

    on_create = on_update = ("services",)

    async def validate(self, document: Document, attributes: AdmissionAttributes) -> None:
        """Raises StatusError Forbidden."""
        before = (attributes.old or {}).get("spec", {}).get("externalIPs", ())
        if not set(document.get("spec", {}).get("externalIPs", ())) <= set(before):
            raise attributes.forbidden_error("Use of external IPs is denied by admission control")
