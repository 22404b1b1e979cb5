"""DeviceClass: a class of devices that ResourceClaims can request.

Defines its defaults, validation and table columns.
"""

from minik8s.api import resource_v1
from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.validation_causes import invalid
from minik8s.control.apiserver.resource import Resource, default_empty_spec
from minik8s.control.apiserver.rules.deviceclaim import ITEMS_MAX, validate_configuration, validate_selectors
from minik8s.control.apiserver.rules.devicenames import validate_unique_items
from minik8s.control.apiserver.rules.resourcenames import is_extended
from minik8s.control.apiserver.table_columns import AGE, NAME


def _validate(deviceclass: Document) -> list[Cause]:
    spec = deviceclass["spec"]
    causes = validate_selectors(spec.get("selectors", []), "spec.selectors")
    causes += validate_unique_items(spec.get("config", []), ITEMS_MAX, validate_configuration, "spec.config")
    name = spec.get("extendedResourceName")
    if name is not None and not is_extended(name):
        causes.append(invalid("spec.extendedResourceName", name, "must be a valid extended resource name"))
    return causes


DEVICECLASSES = Resource(
    resource_v1.DEVICECLASSES,
    returns_deleted=True,
    columns=(NAME, AGE),
    default=default_empty_spec,
    validate=_validate,
)
