"""The API group discovery.k8s.io/v1 (EndpointSlices): typed models, and the Kind of the resource."""

from lightkube.models.discovery_v1 import Endpoint, EndpointConditions, EndpointPort, EndpointSlice

from minik8s.api.kind import Kind

__all__ = [
    "APISERVER_COPY_MANAGER",
    "ENDPOINTSLICES",
    "GRPC_PORT",
    "WITHOUT_APISERVER_COPY",
    "Endpoint",
    "EndpointConditions",
    "EndpointPort",
    "EndpointSlice",
]

GRPC_PORT = "minik8s.io/grpc-port"
"""Annotation on the EndpointSlice of the Service `kubernetes`: the gRPC address of an API server."""

APISERVER_COPY_MANAGER = "apiserver-endpoints.minik8s.io"
"""The manager of the EndpointSlice `default/kubernetes`, which a controller copies from those of the API servers."""
WITHOUT_APISERVER_COPY = f"endpointslice.kubernetes.io/managed-by!={APISERVER_COPY_MANAGER}"
"""The label selector for components that forward connections: the copy is stale while no controller manager runs."""

ENDPOINTSLICES = Kind(EndpointSlice, "discovery.k8s.io", "v1", "endpointslices")
