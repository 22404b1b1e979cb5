# Written by scripts/gen-stubs. Do not edit.
import builtins
from datetime import datetime
from typing import Any, TypeAlias
from lightkube.models import Model
import lightkube.models.core_v1 as core_v1
import lightkube.models.meta_v1 as meta_v1
class Overhead(Model, kw_only=True):
    podFixed: dict[str, Any] | None = None
class RuntimeClass(Model, kw_only=True):
    handler: str
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.StoredMeta
    overhead: Overhead | None = None
    scheduling: Scheduling | None = None
class RuntimeClassList(Model, kw_only=True):
    items: list[RuntimeClass]
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.ListMeta | None = None
class Scheduling(Model, kw_only=True):
    nodeSelector: dict[str, str] | None = None
    tolerations: list[core_v1.Toleration] | None = None
