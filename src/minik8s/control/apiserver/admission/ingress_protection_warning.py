"""The admission plugin IngressProtectionWarning: warns clients that an Ingress is closed because of its annotations."""

from minik8s.api.documents import Document, annotations_of
from minik8s.api.ingress_annotations import describe_missing_protection
from minik8s.api.ingress_controller import is_served
from minik8s.control.apiserver.request.admission import AdmissionAttributes, AdmissionPlugin


class IngressProtectionWarning(AdmissionPlugin):
    """Warns about protections that the controller lacks, unless the Ingress is for another controller."""

    on_create = on_update = ("ingresses.networking.k8s.io",)

    async def validate(self, document: Document, attributes: AdmissionAttributes) -> None:
        """Never rejects the request."""
        warning = describe_missing_protection(annotations_of(document))
        if warning and is_served(document, await attributes.reader.list("ingressclasses")):
            attributes.warn(warning)
