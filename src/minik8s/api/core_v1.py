"""The core API group, v1 (Pods, Services, Nodes, …): typed models of its objects, and the Kind of each resource."""

from lightkube.models.core_v1 import *  # noqa: F403
from lightkube.models.core_v1 import (
    Binding,
    ComponentStatus,
    ConfigMap,
    Endpoints,
    Event,
    LimitRange,
    Namespace,
    Node,
    PersistentVolume,
    PersistentVolumeClaim,
    Pod,
    PodTemplate,
    ReplicationController,
    ResourceQuota,
    Secret,
    Service,
    ServiceAccount,
)

from minik8s.api.kind import Kind

BINDINGS = Kind(Binding, "", "v1", "bindings", is_stored=False)
COMPONENTSTATUSES = Kind(ComponentStatus, "", "v1", "componentstatuses", namespaced=False, is_stored=False)
NAMESPACES = Kind(Namespace, "", "v1", "namespaces", namespaced=False)
NODES = Kind(Node, "", "v1", "nodes", namespaced=False)
PODS = Kind(Pod, "", "v1", "pods")
SERVICES = Kind(Service, "", "v1", "services")
CONFIGMAPS = Kind(ConfigMap, "", "v1", "configmaps")
EVENTS = Kind(Event, "", "v1", "events")
ENDPOINTS = Kind(Endpoints, "", "v1", "endpoints")
LIMITRANGES = Kind(LimitRange, "", "v1", "limitranges")
PERSISTENTVOLUMECLAIMS = Kind(PersistentVolumeClaim, "", "v1", "persistentvolumeclaims")
PERSISTENTVOLUMES = Kind(PersistentVolume, "", "v1", "persistentvolumes", namespaced=False)
PODTEMPLATES = Kind(PodTemplate, "", "v1", "podtemplates")
REPLICATIONCONTROLLERS = Kind(ReplicationController, "", "v1", "replicationcontrollers")
RESOURCEQUOTAS = Kind(ResourceQuota, "", "v1", "resourcequotas")
SECRETS = Kind(Secret, "", "v1", "secrets")
SERVICEACCOUNTS = Kind(ServiceAccount, "", "v1", "serviceaccounts")
