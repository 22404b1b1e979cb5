# Written by scripts/gen-stubs. Do not edit.
import builtins
from datetime import datetime
from typing import Any, TypeAlias
from lightkube.models import Model
import lightkube.models.meta_v1 as meta_v1
class AggregationRule(Model, kw_only=True):
    clusterRoleSelectors: list[meta_v1.LabelSelector] | None = None
class ClusterRole(Model, kw_only=True):
    aggregationRule: AggregationRule | None = None
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.StoredMeta
    rules: list[PolicyRule] | None = None
class ClusterRoleBinding(Model, kw_only=True):
    roleRef: RoleRef
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.StoredMeta
    subjects: list[Subject] | None = None
class ClusterRoleBindingList(Model, kw_only=True):
    items: list[ClusterRoleBinding]
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.ListMeta | None = None
class ClusterRoleList(Model, kw_only=True):
    items: list[ClusterRole]
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.ListMeta | None = None
class PolicyRule(Model, kw_only=True):
    verbs: list[str]
    apiGroups: list[str] | None = None
    nonResourceURLs: list[str] | None = None
    resourceNames: list[str] | None = None
    resources: list[str] | None = None
class Role(Model, kw_only=True):
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.NamespacedMeta
    rules: list[PolicyRule] | None = None
class RoleBinding(Model, kw_only=True):
    roleRef: RoleRef
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.NamespacedMeta
    subjects: list[Subject] | None = None
class RoleBindingList(Model, kw_only=True):
    items: list[RoleBinding]
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.ListMeta | None = None
class RoleList(Model, kw_only=True):
    items: list[Role]
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.ListMeta | None = None
class RoleRef(Model, kw_only=True):
    kind: str
    name: str
    apiGroup: str | None = None
class Subject(Model, kw_only=True):
    kind: str
    name: str
    apiGroup: str | None = None
    namespace: str | None = None
