"""ClusterRole: a set of permissions, for the whole cluster or for the namespaces in which it is bound.

Defines its validation.
"""

from minik8s.api import rbac_v1
from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.syntax.names import path_segment_name_error
from minik8s.api.validation_causes import invalid, required
from minik8s.control.apiserver.resource import Resource
from minik8s.control.apiserver.rules.labelselector import validate_label_selector
from minik8s.control.apiserver.rules.policyrule import validate_rules


def _validate(role: Document) -> list[Cause]:
    causes = validate_rules(role, namespaced=False)
    return causes + (_validate_aggregation(role["aggregationRule"]) if "aggregationRule" in role else [])


def _validate_aggregation(aggregation: Document) -> list[Cause]:
    path = "aggregationRule.clusterRoleSelectors"
    selectors = aggregation.get("clusterRoleSelectors", [])
    if not selectors:
        return [required(path, "at least one clusterRoleSelector required if aggregationRule is non-nil")]
    errors = []
    for index, selector in enumerate(selectors):
        if causes := validate_label_selector(selector, f"{path}[{index}]"):
            errors += [*causes, invalid(f"{path}[{index}]", None, "invalid label selector.")]
    return errors


CLUSTERROLES = Resource(
    rbac_v1.CLUSTERROLES,
    validate=_validate,
    validate_name=path_segment_name_error,
    has_generation=False,
    allows_create_on_update=True,
)
