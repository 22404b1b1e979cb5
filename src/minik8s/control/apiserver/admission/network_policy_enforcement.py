"""The admission plugin NetworkPolicyEnforcement: refuses a new NetworkPolicy that a node cannot enforce.

`chain_builder` adds it if pods run. Stored policies can still be changed and deleted.
"""

from minik8s.api.documents import Document, name_of
from minik8s.api.nodes.runtime_version import policy_obstacle
from minik8s.control.apiserver.request.admission import AdmissionAttributes, AdmissionPlugin


class NetworkPolicyEnforcement(AdmissionPlugin):
    """Refuses NetworkPolicies while a node says that it does not enforce them."""

    on_create = ("networkpolicies.networking.k8s.io",)

    async def validate(self, document: Document, attributes: AdmissionAttributes) -> None:
        """Raises Forbidden."""
        for node in await attributes.reader.list("nodes"):
            if obstacle := policy_obstacle(node):
                reason, remedy = obstacle
                raise attributes.forbidden_error(
                    f'it would have no effect: the pods of node "{name_of(node)}" {reason}. {remedy}'
                )
