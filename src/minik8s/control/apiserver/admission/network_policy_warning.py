"""The admission plugin NetworkPolicyWarning: warns clients in clusters that cannot enforce NetworkPolicies.

`chain_builder` adds it if pods have loopback addresses: they share the network of their machine, which nothing divides.
"""

from minik8s.api.documents import Document
from minik8s.control.apiserver.request.admission import AdmissionAttributes, AdmissionPlugin

WARNING = (
    "this NetworkPolicy has no effect, because the pods of this cluster share the network of their machine. "
    "`minik8s up --engine oci` enforces NetworkPolicies"
)


class NetworkPolicyWarning(AdmissionPlugin):
    """Warns clients that their new NetworkPolicies have no effect."""

    on_create = ("networkpolicies.networking.k8s.io",)

    async def validate(self, document: Document, attributes: AdmissionAttributes) -> None:
        """Never rejects the request."""
        attributes.warn(WARNING)
