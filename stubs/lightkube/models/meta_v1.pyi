# Written by scripts/gen-stubs. Do not edit.
import builtins
from datetime import datetime
from typing import Any, TypeAlias
from lightkube.models import Model
import lightkube.models.runtime as runtime
FieldsV1: TypeAlias = dict[str, Any]
MicroTime: TypeAlias = datetime
Time: TypeAlias = datetime
class APIGroup(Model, kw_only=True):
    name: str
    versions: list[GroupVersionForDiscovery]
    apiVersion: str | None = None
    kind: str | None = None
    preferredVersion: GroupVersionForDiscovery | None = None
    serverAddressByClientCIDRs: list[ServerAddressByClientCIDR] | None = None
class APIGroupList(Model, kw_only=True):
    groups: list[APIGroup]
    apiVersion: str | None = None
    kind: str | None = None
class APIResource(Model, kw_only=True):
    kind: str
    name: str
    namespaced: bool
    singularName: str
    verbs: list[str]
    categories: list[str] | None = None
    group: str | None = None
    shortNames: list[str] | None = None
    storageVersionHash: str | None = None
    version: str | None = None
class APIResourceList(Model, kw_only=True):
    groupVersion: str
    resources: list[APIResource]
    apiVersion: str | None = None
    kind: str | None = None
class APIVersions(Model, kw_only=True):
    serverAddressByClientCIDRs: list[ServerAddressByClientCIDR]
    versions: list[str]
    apiVersion: str | None = None
    kind: str | None = None
class Condition(Model, kw_only=True):
    lastTransitionTime: Time
    message: str
    reason: str
    status: str
    type: str
    observedGeneration: int | None = None
class DeleteOptions(Model, kw_only=True):
    apiVersion: str | None = None
    dryRun: list[str] | None = None
    gracePeriodSeconds: int | None = None
    ignoreStoreReadErrorWithClusterBreakingPotential: bool | None = None
    kind: str | None = None
    orphanDependents: bool | None = None
    preconditions: Preconditions | None = None
    propagationPolicy: str | None = None
class FieldSelectorRequirement(Model, kw_only=True):
    key: str
    operator: str
    values: list[str] | None = None
class GroupResource(Model, kw_only=True):
    group: str
    resource: str
class GroupVersionForDiscovery(Model, kw_only=True):
    groupVersion: str
    version: str
class LabelSelector(Model, kw_only=True):
    matchExpressions: list[LabelSelectorRequirement] | None = None
    matchLabels: dict[str, str] | None = None
class LabelSelectorRequirement(Model, kw_only=True):
    key: str
    operator: str
    values: list[str] | None = None
class ListMeta(Model, kw_only=True):
    continue_: str | None = None
    remainingItemCount: int | None = None
    resourceVersion: str | None = None
    selfLink: str | None = None
    shardInfo: ShardInfo | None = None
class ManagedFieldsEntry(Model, kw_only=True):
    apiVersion: str | None = None
    fieldsType: str | None = None
    fieldsV1: FieldsV1 | None = None
    manager: str | None = None
    operation: str | None = None
    subresource: str | None = None
    time: Time | None = None
class ObjectMeta(Model, kw_only=True):
    annotations: dict[str, str] | None = None
    creationTimestamp: Time | None = None
    deletionGracePeriodSeconds: int | None = None
    deletionTimestamp: Time | None = None
    finalizers: list[str] | None = None
    generateName: str | None = None
    generation: int | None = None
    labels: dict[str, str] | None = None
    managedFields: list[ManagedFieldsEntry] | None = None
    name: str | None = None
    namespace: str | None = None
    ownerReferences: list[OwnerReference] | None = None
    resourceVersion: str | None = None
    selfLink: str | None = None
    uid: str | None = None
class OwnerReference(Model, kw_only=True):
    apiVersion: str
    kind: str
    name: str
    uid: str
    blockOwnerDeletion: bool | None = None
    controller: bool | None = None
class Preconditions(Model, kw_only=True):
    resourceVersion: str | None = None
    uid: str | None = None
class ServerAddressByClientCIDR(Model, kw_only=True):
    clientCIDR: str
    serverAddress: str
class ShardInfo(Model, kw_only=True):
    selector: str
class Status(Model, kw_only=True):
    apiVersion: str | None = None
    code: int | None = None
    details: StatusDetails | None = None
    kind: str | None = None
    message: str | None = None
    metadata: ListMeta | None = None
    reason: str | None = None
    status: str | None = None
class StatusCause(Model, kw_only=True):
    field: str | None = None
    message: str | None = None
    reason: str | None = None
class StatusDetails(Model, kw_only=True):
    causes: list[StatusCause] | None = None
    group: str | None = None
    kind: str | None = None
    name: str | None = None
    retryAfterSeconds: int | None = None
    uid: str | None = None
class WatchEvent(Model, kw_only=True):
    object: runtime.RawExtension
    type: str
class StoredMeta(ObjectMeta, kw_only=True):
    name: str
    uid: str
    resourceVersion: str
class NamespacedMeta(StoredMeta, kw_only=True):
    namespace: str
