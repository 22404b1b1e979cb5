# Written by scripts/gen-stubs. Do not edit.
import builtins
from datetime import datetime
from typing import Any, TypeAlias
from lightkube.models import Model
import lightkube.models.meta_v1 as meta_v1
class APIService(Model, kw_only=True):
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.StoredMeta
    spec: APIServiceSpec
    status: APIServiceStatus | None = None
class APIServiceCondition(Model, kw_only=True):
    status: str
    type: str
    lastTransitionTime: meta_v1.Time | None = None
    message: str | None = None
    reason: str | None = None
class APIServiceList(Model, kw_only=True):
    items: list[APIService]
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.ListMeta | None = None
class APIServiceSpec(Model, kw_only=True):
    groupPriorityMinimum: int
    versionPriority: int
    caBundle: str | None = None
    group: str | None = None
    insecureSkipTLSVerify: bool | None = None
    service: ServiceReference | None = None
    version: str | None = None
class APIServiceStatus(Model, kw_only=True):
    conditions: list[APIServiceCondition] | None = None
class ServiceReference(Model, kw_only=True):
    name: str | None = None
    namespace: str | None = None
    port: int | None = None
