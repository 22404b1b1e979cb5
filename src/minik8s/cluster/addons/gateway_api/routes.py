"""The schemas of HTTPRoute, GRPCRoute, TLSRoute, TCPRoute and UDPRoute. Pure."""

from minik8s.cluster.addons.gateway_api.schema import (
    CONTROLLER,
    PARENT,
    Schema,
    array_schema,
    conditions_schema,
    object_schema,
    spec_schema,
)
from minik8s.node.ingress.gateway import kinds

_PARENT = object_schema(
    "conditions controllerName parentRef", conditions=conditions_schema(1), controllerName=CONTROLLER, parentRef=PARENT
)
_STATUS = object_schema("parents", parents=array_schema(_PARENT, 32))

HTTP_ROUTE: dict[str, Schema] = {"spec": spec_schema(kinds.HTTPRoute), "status": _STATUS}
GRPC_ROUTE: dict[str, Schema] = {"spec": spec_schema(kinds.GRPCRoute), "status": _STATUS}
TLS_ROUTE: dict[str, Schema] = {"spec": spec_schema(kinds.TLSRoute), "status": _STATUS}
STREAM_ROUTE: dict[str, Schema] = {"spec": spec_schema(kinds.TCPRoute), "status": _STATUS}
"""The schema of TCPRoute and UDPRoute."""
