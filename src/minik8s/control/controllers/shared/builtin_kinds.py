"""The built-in kinds, for controllers that work on objects of every kind.

`custom_kinds` and `aggregated_kinds` have the others.
"""

from typing import Any

from minik8s.api import autoscaling_v1, events_v1, kinds
from minik8s.api.apiextensions_v1 import CUSTOMRESOURCEDEFINITIONS
from minik8s.api.apps_v1 import CONTROLLERREVISIONS, DAEMONSETS, DEPLOYMENTS, REPLICASETS, STATEFULSETS
from minik8s.api.autoscaling_v2 import HORIZONTALPODAUTOSCALERS
from minik8s.api.batch_v1 import CRONJOBS, JOBS
from minik8s.api.core_v1 import ENDPOINTS, EVENTS, NODES, PODS, REPLICATIONCONTROLLERS, SERVICES
from minik8s.api.discovery_v1 import ENDPOINTSLICES
from minik8s.api.kind import Kind
from minik8s.client.compact_nodes import COMPACT_NODES
from minik8s.client.compact_pods import COMPACT_PODS
from minik8s.control.controllers.shared.custom_kinds import DEFINITIONS

# Owners come before their dependents, so that controllers do not create objects while a namespace is emptied.
_FIRST: tuple[Kind[Any], ...] = (
    CRONJOBS,
    JOBS,
    HORIZONTALPODAUTOSCALERS,
    DEPLOYMENTS,
    STATEFULSETS,
    DAEMONSETS,
    REPLICASETS,
    REPLICATIONCONTROLLERS,
    CONTROLLERREVISIONS,
    SERVICES,
    ENDPOINTS,
    ENDPOINTSLICES,
    COMPACT_PODS,
    COMPACT_NODES,
    DEFINITIONS,
)
_LAST: tuple[Kind[Any], ...] = (EVENTS,)  # Events come last: they report the deletions.
_LEFT_OUT: tuple[Kind[Any], ...] = (
    autoscaling_v1.HORIZONTALPODAUTOSCALERS,  # the same objects in another version
    events_v1.EVENTS,
    CUSTOMRESOURCEDEFINITIONS,  # the same objects in a larger model
    PODS,
    NODES,
)
_OTHERS = tuple(kind for kind in kinds.ALL.values() if kind.is_stored and kind not in (*_FIRST, *_LAST, *_LEFT_OUT))
KINDS: tuple[Kind[Any], ...] = (*_FIRST, *_OTHERS, *_LAST)
