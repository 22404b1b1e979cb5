# Written by scripts/gen-stubs. Do not edit.
import builtins
from datetime import datetime
from typing import Any, TypeAlias
from lightkube.models import Model
import lightkube.models.meta_v1 as meta_v1
class Lease(Model, kw_only=True):
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.NamespacedMeta
    spec: LeaseSpec | None = None
class LeaseList(Model, kw_only=True):
    items: list[Lease]
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.ListMeta | None = None
class LeaseSpec(Model, kw_only=True):
    acquireTime: meta_v1.MicroTime | None = None
    holderIdentity: str | None = None
    leaseDurationSeconds: int | None = None
    leaseTransitions: int | None = None
    preferredHolder: str | None = None
    renewTime: meta_v1.MicroTime | None = None
    strategy: str | None = None
