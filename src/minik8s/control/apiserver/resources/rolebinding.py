"""RoleBinding: grants the permissions of a Role or ClusterRole to users, in one namespace.

Defines its defaults, validation and table columns.
"""

from minik8s.api import rbac_v1
from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.syntax.names import path_segment_name_error
from minik8s.control.apiserver.resource import Resource
from minik8s.control.apiserver.rules.policyrule import (
    BINDING_COLUMNS,
    default_binding,
    validate_binding,
    validate_binding_update,
)


def _validate(binding: Document) -> list[Cause]:
    return validate_binding(binding, roles=("Role", "ClusterRole"), namespaced=True)


ROLEBINDINGS = Resource(
    rbac_v1.ROLEBINDINGS,
    columns=BINDING_COLUMNS,
    default=default_binding,
    validate=_validate,
    validate_update=validate_binding_update,
    validate_name=path_segment_name_error,
    has_generation=False,
    allows_create_on_update=True,
)
