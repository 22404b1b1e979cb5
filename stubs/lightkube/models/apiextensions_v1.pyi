# Written by scripts/gen-stubs. Do not edit.
import builtins
from datetime import datetime
from typing import Any, TypeAlias
from lightkube.models import Model
import lightkube.models.meta_v1 as meta_v1
CustomResourceSubresourceStatus: TypeAlias = dict[str, Any]
JSON: TypeAlias = Any
JSONSchemaPropsOrArray: TypeAlias = Any
JSONSchemaPropsOrBool: TypeAlias = Any
JSONSchemaPropsOrStringArray: TypeAlias = Any
class CustomResourceColumnDefinition(Model, kw_only=True):
    jsonPath: str
    name: str
    type: str
    description: str | None = None
    format: str | None = None
    priority: int | None = None
class CustomResourceConversion(Model, kw_only=True):
    strategy: str
    webhook: WebhookConversion | None = None
class CustomResourceDefinition(Model, kw_only=True):
    spec: CustomResourceDefinitionSpec
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.StoredMeta
    status: CustomResourceDefinitionStatus | None = None
class CustomResourceDefinitionCondition(Model, kw_only=True):
    status: str
    type: str
    lastTransitionTime: meta_v1.Time | None = None
    message: str | None = None
    observedGeneration: int | None = None
    reason: str | None = None
class CustomResourceDefinitionList(Model, kw_only=True):
    items: list[CustomResourceDefinition]
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.ListMeta | None = None
class CustomResourceDefinitionNames(Model, kw_only=True):
    kind: str
    plural: str
    categories: list[str] | None = None
    listKind: str | None = None
    shortNames: list[str] | None = None
    singular: str | None = None
class CustomResourceDefinitionSpec(Model, kw_only=True):
    group: str
    names: CustomResourceDefinitionNames
    scope: str
    versions: list[CustomResourceDefinitionVersion]
    conversion: CustomResourceConversion | None = None
    preserveUnknownFields: bool | None = None
class CustomResourceDefinitionStatus(Model, kw_only=True):
    acceptedNames: CustomResourceDefinitionNames | None = None
    conditions: list[CustomResourceDefinitionCondition] | None = None
    observedGeneration: int | None = None
    storedVersions: list[str] | None = None
class CustomResourceDefinitionVersion(Model, kw_only=True):
    name: str
    served: bool
    storage: bool
    additionalPrinterColumns: list[CustomResourceColumnDefinition] | None = None
    deprecated: bool | None = None
    deprecationWarning: str | None = None
    schema: CustomResourceValidation | None = None
    selectableFields: list[SelectableField] | None = None
    subresources: CustomResourceSubresources | None = None
class CustomResourceSubresourceScale(Model, kw_only=True):
    specReplicasPath: str
    statusReplicasPath: str
    labelSelectorPath: str | None = None
class CustomResourceSubresources(Model, kw_only=True):
    scale: CustomResourceSubresourceScale | None = None
    status: CustomResourceSubresourceStatus | None = None
class CustomResourceValidation(Model, kw_only=True):
    openAPIV3Schema: JSONSchemaProps | None = None
class ExternalDocumentation(Model, kw_only=True):
    description: str | None = None
    url: str | None = None
class JSONSchemaProps(Model, kw_only=True):
    d_ref: str | None = None
    d_schema: str | None = None
    additionalItems: JSONSchemaPropsOrBool | None = None
    additionalProperties: JSONSchemaPropsOrBool | None = None
    allOf: list[JSONSchemaProps] | None = None
    anyOf: list[JSONSchemaProps] | None = None
    default: JSON | None = None
    definitions: dict[str, Any] | None = None
    dependencies: dict[str, Any] | None = None
    description: str | None = None
    enum: list[JSON] | None = None
    example: JSON | None = None
    exclusiveMaximum: bool | None = None
    exclusiveMinimum: bool | None = None
    externalDocs: ExternalDocumentation | None = None
    format: str | None = None
    id: str | None = None
    items: JSONSchemaPropsOrArray | None = None
    maxItems: int | None = None
    maxLength: int | None = None
    maxProperties: int | None = None
    maximum: float | None = None
    minItems: int | None = None
    minLength: int | None = None
    minProperties: int | None = None
    minimum: float | None = None
    multipleOf: float | None = None
    not_: JSONSchemaProps | None = None
    nullable: bool | None = None
    oneOf: list[JSONSchemaProps] | None = None
    pattern: str | None = None
    patternProperties: dict[str, Any] | None = None
    properties: dict[str, Any] | None = None
    required: list[str] | None = None
    title: str | None = None
    type: str | None = None
    uniqueItems: bool | None = None
    x_kubernetes_embedded_resource: bool | None = None
    x_kubernetes_int_or_string: bool | None = None
    x_kubernetes_list_map_keys: list[str] | None = None
    x_kubernetes_list_type: str | None = None
    x_kubernetes_map_type: str | None = None
    x_kubernetes_preserve_unknown_fields: bool | None = None
    x_kubernetes_validations: list[ValidationRule] | None = None
class SelectableField(Model, kw_only=True):
    jsonPath: str
class ServiceReference(Model, kw_only=True):
    name: str
    namespace: str
    path: str | None = None
    port: int | None = None
class ValidationRule(Model, kw_only=True):
    rule: str
    fieldPath: str | None = None
    message: str | None = None
    messageExpression: str | None = None
    optionalOldSelf: bool | None = None
    reason: str | None = None
class WebhookClientConfig(Model, kw_only=True):
    caBundle: str | None = None
    service: ServiceReference | None = None
    url: str | None = None
class WebhookConversion(Model, kw_only=True):
    conversionReviewVersions: list[str]
    clientConfig: WebhookClientConfig | None = None
