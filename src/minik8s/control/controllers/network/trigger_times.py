"""Tracks when the change happened that makes a controller write the Endpoints or EndpointSlices of a Service.

That time goes into an annotation, from which proxies and DNS servers compute how long a change took to reach them.
"""

from datetime import datetime

from minik8s.api.conditions import find_condition
from minik8s.api.core_v1 import Pod, Service
from minik8s.api.meta_v1 import key_of
from minik8s.client.compact_pods import CompactPod
from minik8s.client.informer import Informer
from minik8s.control.controllers.network.service_selectors import keys_of_services
from minik8s.kit.time.clock import rfc3339

TRIGGER_TIME = "endpoints.kubernetes.io/last-change-trigger-time"


class TriggerTimeTracker:
    """Follows the readiness of pods for one controller. `services` needs the index of `index_selectors`."""

    def __init__(self, services: Informer[Service], pods: Informer[CompactPod]) -> None:
        self._services = services
        self._earliest: dict[str, datetime | None] = {}  # by Service: its first change since `take`
        services.add_handler(self._on_service_changed)
        pods.add_handler(self._on_pod_changed)

    def take(self, service: Service) -> str | None:
        """Returns the time of the earliest change since the last call, and at first that of the Service's creation.

        As upstream, it is None for a change that has no time, such as the removal of a pod.
        """
        earliest = self._earliest.get(key_of(service), service.metadata.creationTimestamp)
        self._earliest[key_of(service)] = None
        return rfc3339(earliest.timestamp()) if earliest else None

    def _on_service_changed(self, type_: str, old: Service | None, new: Service) -> None:
        if type_ == "DELETED":
            self._earliest.pop(key_of(new), None)

    def _on_pod_changed(self, type_: str, old: Pod | None, new: Pod) -> None:
        changed_at = _readiness_time(new)
        if type_ == "DELETED" or changed_at is None:
            return
        keys = set(keys_of_services(self._services, new))
        previous = _readiness_time(old) if old else None
        if keys and old and previous and changed_at <= previous:
            keys.difference_update(keys_of_services(self._services, old))  # These Services know that time already.
        for key in keys:
            if key in self._earliest:
                self._earliest[key] = min(changed_at, self._earliest[key] or changed_at)


def _readiness_time(pod: Pod) -> datetime | None:
    ready = find_condition(pod, "Ready")
    return ready.lastTransitionTime if ready else None
