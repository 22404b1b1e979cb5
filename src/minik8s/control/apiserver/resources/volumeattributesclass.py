"""VolumeAttributesClass: parameters of volumes that can change while the volumes are in use, such as IOPS.

Defines its validation and table columns.
"""

from minik8s.api import storage_v1
from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.syntax.names import label_key_errors
from minik8s.api.validation_causes import forbidden, required
from minik8s.control.apiserver.bodies.validation_causes import errors_to_invalid_causes
from minik8s.control.apiserver.resource import Resource
from minik8s.control.apiserver.resources.storageclass import validate_parameters
from minik8s.control.apiserver.table_columns import AGE, NAME, Column


def _validate(attributes: Document) -> list[Cause]:
    driver = attributes.get("driverName", "")
    parameters = attributes.get("parameters", {})
    causes = (
        errors_to_invalid_causes("driverName", driver, label_key_errors(driver.lower()))
        if driver
        else [required("driverName")]
    )
    causes += validate_parameters(parameters)
    return causes if parameters else [*causes, required("parameters", "must contain at least one key/value pair")]


def _validate_update(new: Document, old: Document) -> list[Cause]:
    return [
        forbidden(field, f"updates to {field} are forbidden.")
        for field in ("driverName", "parameters")
        if new.get(field) != old.get(field)
    ]


VOLUMEATTRIBUTESCLASSES = Resource(
    storage_v1.VOLUMEATTRIBUTESCLASSES,
    returns_deleted=True,
    short_names=("vac",),
    columns=(NAME, Column("DriverName", description="The driver that knows the parameters."), AGE),
    cells=lambda attributes, now_s: [attributes.get("driverName", "")],
    validate=_validate,
    validate_update=_validate_update,
    has_generation=False,
)
