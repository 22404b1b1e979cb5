"""The client library for the Kubernetes API, and the parts of controllers: informer, work queue, leader election.

Its names are imported on first use, as every component imports this package, and none needs all of them.
"""

import importlib
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from minik8s.client.client import Client
    from minik8s.client.controller import Controller, Writes
    from minik8s.client.informer import Informer
    from minik8s.client.leader import LeaderElection
    from minik8s.client.transport_grpc import GrpcTransport
    from minik8s.client.transport_rest import RestTransport
    from minik8s.client.workqueue import WorkQueue

__all__ = [
    "Client",
    "Controller",
    "GrpcTransport",
    "Informer",
    "LeaderElection",
    "RestTransport",
    "WorkQueue",
    "Writes",
]

_MODULES = {
    "Client": "client",
    "Controller": "controller",
    "GrpcTransport": "transport_grpc",
    "Informer": "informer",
    "LeaderElection": "leader",
    "RestTransport": "transport_rest",
    "WorkQueue": "workqueue",
    "Writes": "controller",
}


def __getattr__(name: str) -> object:
    if name not in _MODULES:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    return getattr(importlib.import_module(f"{__name__}.{_MODULES[name]}"), name)
