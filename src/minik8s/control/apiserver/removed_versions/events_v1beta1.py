"""The version events.k8s.io/v1beta1: the fields of v1, without its stricter rules for new events."""

from minik8s.control.apiserver.removed_versions.older_version import older_version_resource
from minik8s.control.apiserver.resources.event import EVENTS
from minik8s.control.apiserver.resources.event_v1 import EVENTS_V1, from_core, to_core

RESOURCES = (
    older_version_resource(
        EVENTS,
        "events.k8s.io/v1beta1",
        model=EVENTS_V1.model,
        from_stored=from_core,
        to_stored=to_core,
        selectable=EVENTS_V1.selectable,
    ),
)
