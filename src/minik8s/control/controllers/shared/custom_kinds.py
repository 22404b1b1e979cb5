"""The kinds of CustomResourceDefinitions, for controllers that work on objects of every kind. Pure."""

from typing import Any

import msgspec

from minik8s.api.apiextensions_v1 import CUSTOMRESOURCEDEFINITIONS
from minik8s.api.conditions import is_condition_true
from minik8s.api.kind import Kind
from minik8s.api.meta_v1 import StoredMeta
from minik8s.client.unstructured import PartialObject


class DefinitionNames(msgspec.Struct):
    """The plural name and kind of a custom resource."""

    plural: str
    kind: str


class DefinitionSubresources(msgspec.Struct):
    """The subresource scale of a version in a CustomResourceDefinition, if it has one."""

    scale: dict[str, str] | None = None  # the paths of the replica counts


class DefinitionVersion(msgspec.Struct):
    """A version in a CustomResourceDefinition: whether it is served and stored, and its subresources."""

    name: str
    served: bool
    storage: bool
    subresources: DefinitionSubresources | None = None


class DefinitionCondition(msgspec.Struct):
    """A status condition of a CustomResourceDefinition, such as Established."""

    type: str
    status: str


class DefinitionSpec(msgspec.Struct):
    """The spec of a CustomResourceDefinition: group, names, scope and versions."""

    group: str
    names: DefinitionNames
    scope: str
    versions: list[DefinitionVersion]


class DefinitionStatus(msgspec.Struct):
    """The status of a CustomResourceDefinition, with its conditions."""

    conditions: list[DefinitionCondition] | None = None


class Definition(msgspec.Struct):
    """A CustomResourceDefinition without its schemas, which take most of the memory."""

    metadata: StoredMeta
    spec: DefinitionSpec
    status: DefinitionStatus | None = None
    apiVersion: str = ""
    kind: str = ""


DEFINITIONS = CUSTOMRESOURCEDEFINITIONS.read_as(Definition)


def kind_of(definition: Definition) -> Kind[Any] | None:
    """Returns the kind of a definition, whose objects are read as metadata only; None while it is not served."""
    if not is_condition_true(definition, "Established"):
        return None
    spec = definition.spec
    served = [version for version in spec.versions if version.served]
    if not served:
        return None
    version = next((version for version in served if version.storage), served[0])
    namespaced = spec.scope == "Namespaced"
    return Kind(PartialObject, spec.group, version.name, spec.names.plural, namespaced, spec.names.kind)
