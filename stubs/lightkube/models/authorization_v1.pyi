# Written by scripts/gen-stubs. Do not edit.
import builtins
from datetime import datetime
from typing import Any, TypeAlias
from lightkube.models import Model
import lightkube.models.meta_v1 as meta_v1
class FieldSelectorAttributes(Model, kw_only=True):
    rawSelector: str | None = None
    requirements: list[meta_v1.FieldSelectorRequirement] | None = None
class LabelSelectorAttributes(Model, kw_only=True):
    rawSelector: str | None = None
    requirements: list[meta_v1.LabelSelectorRequirement] | None = None
class LocalSubjectAccessReview(Model, kw_only=True):
    spec: SubjectAccessReviewSpec
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.ObjectMeta | None = None
    status: SubjectAccessReviewStatus | None = None
class NonResourceAttributes(Model, kw_only=True):
    path: str | None = None
    verb: str | None = None
class NonResourceRule(Model, kw_only=True):
    verbs: list[str]
    nonResourceURLs: list[str] | None = None
class ResourceAttributes(Model, kw_only=True):
    fieldSelector: FieldSelectorAttributes | None = None
    group: str | None = None
    labelSelector: LabelSelectorAttributes | None = None
    name: str | None = None
    namespace: str | None = None
    resource: str | None = None
    subresource: str | None = None
    verb: str | None = None
    version: str | None = None
class ResourceRule(Model, kw_only=True):
    verbs: list[str]
    apiGroups: list[str] | None = None
    resourceNames: list[str] | None = None
    resources: list[str] | None = None
class SelfSubjectAccessReview(Model, kw_only=True):
    spec: SelfSubjectAccessReviewSpec
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.ObjectMeta | None = None
    status: SubjectAccessReviewStatus | None = None
class SelfSubjectAccessReviewSpec(Model, kw_only=True):
    nonResourceAttributes: NonResourceAttributes | None = None
    resourceAttributes: ResourceAttributes | None = None
class SelfSubjectRulesReview(Model, kw_only=True):
    spec: SelfSubjectRulesReviewSpec
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.ObjectMeta | None = None
    status: SubjectRulesReviewStatus | None = None
class SelfSubjectRulesReviewSpec(Model, kw_only=True):
    namespace: str | None = None
class SubjectAccessReview(Model, kw_only=True):
    spec: SubjectAccessReviewSpec
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.ObjectMeta | None = None
    status: SubjectAccessReviewStatus | None = None
class SubjectAccessReviewSpec(Model, kw_only=True):
    extra: dict[str, Any] | None = None
    groups: list[str] | None = None
    nonResourceAttributes: NonResourceAttributes | None = None
    resourceAttributes: ResourceAttributes | None = None
    uid: str | None = None
    user: str | None = None
class SubjectAccessReviewStatus(Model, kw_only=True):
    allowed: bool
    denied: bool | None = None
    evaluationError: str | None = None
    reason: str | None = None
class SubjectRulesReviewStatus(Model, kw_only=True):
    incomplete: bool
    nonResourceRules: list[NonResourceRule]
    resourceRules: list[ResourceRule]
    evaluationError: str | None = None
