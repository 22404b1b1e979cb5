"""The admission plugin NetworkPolicyEnforcement: refuses a new NetworkPolicy that a node cannot enforce.

`chain_builder` adds it if pods run, and have loopback addresses. Stored policies can still be changed and deleted.
"""

from minik8s.api.documents import Document, name_of
from minik8s.api.nodes.runtime_version import has_pod_networks
from minik8s.control.apiserver.request.admission import AdmissionAttributes, AdmissionPlugin


class NetworkPolicyEnforcement(AdmissionPlugin):
    """Refuses NetworkPolicies while the pods of a node have no networks of their own."""

    on_create = ("networkpolicies.networking.k8s.io",)

    async def validate(self, document: Document, attributes: AdmissionAttributes) -> None:
        """Raises Forbidden."""
        for node in await attributes.reader.list("nodes"):
            if not has_pod_networks(node):
                raise attributes.forbidden_error(
                    f'it would have no effect: the pods of node "{name_of(node)}" share the network of their machine, '
                    "which allows no user namespaces. `minik8s doctor` prints the command that allows them"
                )
