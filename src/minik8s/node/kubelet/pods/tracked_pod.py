"""What the parts of a pod's worker share: the newest state of the pod, and the events about it."""

import contextlib
from collections.abc import Iterator

from minik8s.api.core_v1 import Pod
from minik8s.client.events import WARNING, EventRecorder
from minik8s.kit.data.lightweight_event import LightweightAsyncEvent
from minik8s.kit.process.error_text import describe_error
from minik8s.kit.process.log import get_logger
from minik8s.node.kubelet.lifecycle.rejections import PodRejection
from minik8s.node.kubelet.spec.pod_containers import (
    container_field_path,
    event_reference,
)

log = get_logger(__name__)


class TrackedPod:
    """One pod on its node. Its fields can change during each `await`, because the kubelet's informer updates them."""

    def __init__(self, uid: str, events: EventRecorder) -> None:
        self.uid = uid
        self.pod: Pod | None = None
        """The pod with the resources that the node has granted it; None if the API does not have it."""
        self.last_seen: Pod | None = None
        """The last version that the API had, also after its deletion."""
        self.rejection: PodRejection | None = None
        """Why the kubelet ends the pod for good."""
        self.changed = LightweightAsyncEvent()
        """Wakes the worker."""
        self._events = events

    @property
    def is_deleted(self) -> bool:
        """Whether the pod is being deleted, or is gone from the API."""
        return self.pod is None or self.pod.metadata.deletionTimestamp is not None

    @property
    def is_ending(self) -> bool:
        """Whether the pod is deleted, or ended by the kubelet."""
        return self.is_deleted or self.rejection is not None

    @property
    def key(self) -> str:
        """The pod's namespace and name, for logs."""
        meta = self.last_seen.metadata if self.last_seen else None
        return f"{meta.namespace}/{meta.name}" if meta else self.uid

    @property
    def name_for_messages(self) -> str:
        """The pod's name as upstream's messages show it."""
        meta = self.last_seen.metadata if self.last_seen else None
        return f"{meta.name}_{meta.namespace}({meta.uid})" if meta else self.uid

    def reject(self, rejection: PodRejection) -> None:
        """Fails a pod that cannot run on this node."""
        self.emit_event(WARNING, rejection.reason, rejection.message)
        self.rejection = PodRejection(rejection.reason, f"Pod was rejected: {rejection.message}")

    def emit_event(self, type_: str, reason: str, message: str, container: str = "") -> None:
        """Emits an event about the pod, or one of its containers."""
        if pod := self.last_seen:
            path = container_field_path(pod, container) if container else ""
            self._events.event(event_reference(pod), type_, reason, message, field_path=path)

    def report_unexpected_error(self, step: str, error: Exception, container: str = "") -> str:
        """Logs the traceback of the exception that is being handled, and emits an event. Returns its message."""
        log.error("unexpected error of a pod", pod=self.key, step=step, exc_info=True)
        message = f"failed to {step}: {describe_error(error)}"
        self.emit_event(WARNING, "FailedSync", message, container)
        return message

    @contextlib.contextmanager
    def continuing_after_errors(self, step: str) -> Iterator[None]:
        """Surrounds a step without which the pod can still run, and be deleted."""
        try:
            yield
        except Exception as error:
            self.report_unexpected_error(step, error)
