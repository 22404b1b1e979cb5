# Written by scripts/gen-stubs. Do not edit.
import builtins
from datetime import datetime
from typing import Any, TypeAlias
from lightkube.models import Model
import lightkube.models.core_v1 as core_v1
import lightkube.models.meta_v1 as meta_v1
class Endpoint(Model, kw_only=True):
    addresses: list[str]
    conditions: EndpointConditions | None = None
    deprecatedTopology: dict[str, Any] | None = None
    hints: EndpointHints | None = None
    hostname: str | None = None
    nodeName: str | None = None
    targetRef: core_v1.ObjectReference | None = None
    zone: str | None = None
class EndpointConditions(Model, kw_only=True):
    ready: bool | None = None
    serving: bool | None = None
    terminating: bool | None = None
class EndpointHints(Model, kw_only=True):
    forNodes: list[ForNode] | None = None
    forZones: list[ForZone] | None = None
class EndpointPort(Model, kw_only=True):
    appProtocol: str | None = None
    name: str | None = None
    port: int | None = None
    protocol: str | None = None
class EndpointSlice(Model, kw_only=True):
    addressType: str
    apiVersion: str | None = None
    endpoints: list[Endpoint] | None = None
    kind: str | None = None
    metadata: meta_v1.NamespacedMeta
    ports: list[EndpointPort] | None = None
class EndpointSliceList(Model, kw_only=True):
    items: list[EndpointSlice]
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.ListMeta | None = None
class ForNode(Model, kw_only=True):
    name: str
class ForZone(Model, kw_only=True):
    name: str
