"""The addresses of a cluster's API servers, from the EndpointSlices of the Service `kubernetes`, cached in a file.

Pure, except `load_cached_addresses` and `save_cached_addresses`. The load balancer of each machine uses them, so no API
server has a special role.
"""

import contextlib
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

import msgspec

from minik8s.api.discovery_v1 import ENDPOINTSLICES, GRPC_PORT
from minik8s.kit.linux.durable_files import write_private_file

Address = tuple[str, int]

# Only the servers' own slices: the one named `kubernetes` is a controller's copy, which may lag.
SELECTOR = "kubernetes.io/service-name=kubernetes,!endpointslice.kubernetes.io/managed-by"
SLICES = ENDPOINTSLICES.path(namespace="default", query={"labelSelector": SELECTOR})


def addresses_from_slices(slices: Iterable[Mapping[str, Any]]) -> dict[Address, Address | None]:
    """Return the REST addresses in EndpointSlices, each with its gRPC address if it is known."""
    addresses: dict[Address, Address | None] = {}
    for endpoint_slice in slices:
        grpc_port = (endpoint_slice["metadata"].get("annotations") or {}).get(GRPC_PORT, "")
        for port in endpoint_slice.get("ports") or ():
            for endpoint in endpoint_slice.get("endpoints") or ():
                for ip in endpoint["addresses"]:
                    addresses[ip, port["port"]] = (ip, int(grpc_port)) if grpc_port.isdecimal() else None
    return addresses


def format_backend(rest: Address, grpc: Address | None) -> str:
    """Format an address for `minik8s loadbalancer --backends`."""
    host, port = rest
    return f"{host}:{port}/{grpc[1]}" if grpc else f"{host}:{port}"


def load_cached_addresses(file: Path) -> dict[Address, Address | None]:
    """Read the addresses from the file; empty if it cannot be read."""
    with contextlib.suppress(OSError, msgspec.DecodeError):
        pairs = msgspec.json.decode(file.read_bytes(), type=list[tuple[Address, Address | None]])
        return dict(pairs)
    return {}


def save_cached_addresses(addresses: Mapping[Address, Address | None], file: Path) -> None:
    """Write the addresses to the file. Raises OSError."""
    write_private_file(file, msgspec.json.encode(sorted(addresses.items(), key=str)))
