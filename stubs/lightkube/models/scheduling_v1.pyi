# Written by scripts/gen-stubs. Do not edit.
import builtins
from datetime import datetime
from typing import Any, TypeAlias
from lightkube.models import Model
import lightkube.models.meta_v1 as meta_v1
class PriorityClass(Model, kw_only=True):
    apiVersion: str | None = None
    description: str | None = None
    globalDefault: bool | None = None
    kind: str | None = None
    metadata: meta_v1.StoredMeta
    preemptionPolicy: str | None = None
    value: int | None = None
class PriorityClassList(Model, kw_only=True):
    items: list[PriorityClass]
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.ListMeta | None = None
