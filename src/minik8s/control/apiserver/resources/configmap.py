"""ConfigMap: configuration data as keys and values. Defines its validation and table columns."""

from typing import Any

from minik8s.api import core_v1
from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.syntax.names import config_key_errors
from minik8s.api.validation_causes import forbidden, invalid
from minik8s.control.apiserver.bodies.validation_causes import errors_to_invalid_causes, too_long
from minik8s.control.apiserver.resource import Resource
from minik8s.control.apiserver.table_columns import AGE, NAME, Column

SIZE_BYTES_MAX = 1024 * 1024


def _validate(configmap: Document) -> list[Cause]:
    causes = []
    size_bytes = 0
    data = configmap.get("data", {})
    binary = configmap.get("binaryData", {})
    for key, value in data.items():
        causes += errors_to_invalid_causes(f"data[{key}]", key, config_key_errors(key))
        if key in binary:
            causes.append(invalid(f"data[{key}]", key, "duplicate of key present in binaryData"))
        size_bytes += len(value.encode())
    for key, value in binary.items():
        causes += errors_to_invalid_causes(f"binaryData[{key}]", key, config_key_errors(key))
        size_bytes += len(value) * 3 // 4
    if size_bytes > SIZE_BYTES_MAX:
        causes.append(too_long("[]", SIZE_BYTES_MAX))
    return causes


def _validate_update(new: Document, old: Document) -> list[Cause]:
    if not old.get("immutable"):
        return []
    fields = ("immutable", "data", "binaryData")
    why = "field is immutable when `immutable` is set"
    return [forbidden(field, why) for field in fields if new.get(field) != old.get(field)]


def _table_cells(configmap: Document, now_s: float) -> list[Any]:
    size = len(configmap.get("data", ())) + len(configmap.get("binaryData", ()))
    return [size]


CONFIGMAPS = Resource(
    core_v1.CONFIGMAPS,
    short_names=("cm",),
    columns=(NAME, Column("Data", description="How many keys there are."), AGE),
    cells=_table_cells,
    validate=_validate,
    validate_update=_validate_update,
    has_generation=False,
)
