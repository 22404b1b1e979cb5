# Written by scripts/gen-stubs. Do not edit.
import builtins
from datetime import datetime
from typing import Any, TypeAlias
from lightkube.models import Model
import lightkube.models.meta_v1 as meta_v1
class ApplyConfiguration(Model, kw_only=True):
    expression: str | None = None
class AuditAnnotation(Model, kw_only=True):
    key: str
    valueExpression: str
class ExpressionWarning(Model, kw_only=True):
    fieldRef: str
    warning: str
class JSONPatch(Model, kw_only=True):
    expression: str | None = None
class MatchCondition(Model, kw_only=True):
    expression: str
    name: str
class MatchResources(Model, kw_only=True):
    excludeResourceRules: list[NamedRuleWithOperations] | None = None
    matchPolicy: str | None = None
    namespaceSelector: meta_v1.LabelSelector | None = None
    objectSelector: meta_v1.LabelSelector | None = None
    resourceRules: list[NamedRuleWithOperations] | None = None
class MutatingAdmissionPolicy(Model, kw_only=True):
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.StoredMeta
    spec: MutatingAdmissionPolicySpec
class MutatingAdmissionPolicyBinding(Model, kw_only=True):
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.StoredMeta
    spec: MutatingAdmissionPolicyBindingSpec
class MutatingAdmissionPolicyBindingList(Model, kw_only=True):
    items: list[MutatingAdmissionPolicyBinding]
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.ListMeta | None = None
class MutatingAdmissionPolicyBindingSpec(Model, kw_only=True):
    matchResources: MatchResources | None = None
    paramRef: ParamRef | None = None
    policyName: str | None = None
class MutatingAdmissionPolicyList(Model, kw_only=True):
    items: list[MutatingAdmissionPolicy]
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.ListMeta | None = None
class MutatingAdmissionPolicySpec(Model, kw_only=True):
    failurePolicy: str | None = None
    matchConditions: list[MatchCondition] | None = None
    matchConstraints: MatchResources | None = None
    mutations: list[Mutation] | None = None
    paramKind: ParamKind | None = None
    reinvocationPolicy: str | None = None
    variables: list[Variable] | None = None
class MutatingWebhook(Model, kw_only=True):
    admissionReviewVersions: list[str]
    clientConfig: WebhookClientConfig
    name: str
    sideEffects: str
    failurePolicy: str | None = None
    matchConditions: list[MatchCondition] | None = None
    matchPolicy: str | None = None
    namespaceSelector: meta_v1.LabelSelector | None = None
    objectSelector: meta_v1.LabelSelector | None = None
    reinvocationPolicy: str | None = None
    rules: list[RuleWithOperations] | None = None
    timeoutSeconds: int | None = None
class MutatingWebhookConfiguration(Model, kw_only=True):
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.StoredMeta
    webhooks: list[MutatingWebhook] | None = None
class MutatingWebhookConfigurationList(Model, kw_only=True):
    items: list[MutatingWebhookConfiguration]
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.ListMeta | None = None
class Mutation(Model, kw_only=True):
    patchType: str
    applyConfiguration: ApplyConfiguration | None = None
    jsonPatch: JSONPatch | None = None
class NamedRuleWithOperations(Model, kw_only=True):
    apiGroups: list[str] | None = None
    apiVersions: list[str] | None = None
    operations: list[str] | None = None
    resourceNames: list[str] | None = None
    resources: list[str] | None = None
    scope: str | None = None
class ParamKind(Model, kw_only=True):
    apiVersion: str | None = None
    kind: str | None = None
class ParamRef(Model, kw_only=True):
    name: str | None = None
    namespace: str | None = None
    parameterNotFoundAction: str | None = None
    selector: meta_v1.LabelSelector | None = None
class RuleWithOperations(Model, kw_only=True):
    apiGroups: list[str] | None = None
    apiVersions: list[str] | None = None
    operations: list[str] | None = None
    resources: list[str] | None = None
    scope: str | None = None
class ServiceReference(Model, kw_only=True):
    name: str
    namespace: str
    path: str | None = None
    port: int | None = None
class TypeChecking(Model, kw_only=True):
    expressionWarnings: list[ExpressionWarning] | None = None
class ValidatingAdmissionPolicy(Model, kw_only=True):
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.StoredMeta
    spec: ValidatingAdmissionPolicySpec
    status: ValidatingAdmissionPolicyStatus | None = None
class ValidatingAdmissionPolicyBinding(Model, kw_only=True):
    spec: ValidatingAdmissionPolicyBindingSpec
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.StoredMeta
class ValidatingAdmissionPolicyBindingList(Model, kw_only=True):
    items: list[ValidatingAdmissionPolicyBinding]
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.ListMeta | None = None
class ValidatingAdmissionPolicyBindingSpec(Model, kw_only=True):
    policyName: str
    validationActions: list[str]
    matchResources: MatchResources | None = None
    paramRef: ParamRef | None = None
class ValidatingAdmissionPolicyList(Model, kw_only=True):
    items: list[ValidatingAdmissionPolicy]
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.ListMeta | None = None
class ValidatingAdmissionPolicySpec(Model, kw_only=True):
    auditAnnotations: list[AuditAnnotation] | None = None
    failurePolicy: str | None = None
    matchConditions: list[MatchCondition] | None = None
    matchConstraints: MatchResources | None = None
    paramKind: ParamKind | None = None
    validations: list[Validation] | None = None
    variables: list[Variable] | None = None
class ValidatingAdmissionPolicyStatus(Model, kw_only=True):
    conditions: list[meta_v1.Condition] | None = None
    observedGeneration: int | None = None
    typeChecking: TypeChecking | None = None
class ValidatingWebhook(Model, kw_only=True):
    admissionReviewVersions: list[str]
    clientConfig: WebhookClientConfig
    name: str
    sideEffects: str
    failurePolicy: str | None = None
    matchConditions: list[MatchCondition] | None = None
    matchPolicy: str | None = None
    namespaceSelector: meta_v1.LabelSelector | None = None
    objectSelector: meta_v1.LabelSelector | None = None
    rules: list[RuleWithOperations] | None = None
    timeoutSeconds: int | None = None
class ValidatingWebhookConfiguration(Model, kw_only=True):
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.StoredMeta
    webhooks: list[ValidatingWebhook] | None = None
class ValidatingWebhookConfigurationList(Model, kw_only=True):
    items: list[ValidatingWebhookConfiguration]
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.ListMeta | None = None
class Validation(Model, kw_only=True):
    expression: str
    message: str | None = None
    messageExpression: str | None = None
    reason: str | None = None
class Variable(Model, kw_only=True):
    expression: str
    name: str
class WebhookClientConfig(Model, kw_only=True):
    caBundle: str | None = None
    service: ServiceReference | None = None
    url: str | None = None
