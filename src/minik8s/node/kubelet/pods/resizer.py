"""Resizes the containers of one running pod: grants the requested resources, updates containers, tracks the progress.

resizing.py has the rules. The state in memory starts from the pod's last status in the API.
"""

from collections.abc import Awaitable, Callable, Iterable, Mapping
from contextlib import suppress
from typing import Any

import msgspec
from msgspec.structs import replace

from minik8s.api.core_v1 import Container, Pod, ResourceRequirements
from minik8s.api.meta_v1 import document_of
from minik8s.client.events import NORMAL, WARNING
from minik8s.kit.time.clock import Clock
from minik8s.node.kubelet.lifecycle import resizing
from minik8s.node.kubelet.lifecycle.launch_error import LaunchError
from minik8s.node.kubelet.lifecycle.resizing import (
    DEFERRED,
    ERROR,
    IN_PROGRESS,
    PENDING,
    ActuatedResources,
    DeferredResize,
    ResizeProgress,
)
from minik8s.node.kubelet.runtime.cri import CriClient, CriError
from minik8s.node.kubelet.runtime.runtime_view import ContainerView, PodView
from minik8s.node.kubelet.spec import resources
from minik8s.node.kubelet.spec.pod_containers import find_container
from minik8s.wire.cri.api_pb2 import LinuxContainerResources

SetCgroup = Callable[[Pod, LinuxContainerResources], Awaitable[None]]
"""Limits the resources of a pod's cgroup. Raises LaunchError."""

RETRY_S = 10.0  # for an update that the runtime could not do, and while the node lacks resources
_NO_LIMITS = LinuxContainerResources()


class PodResizer:
    """Resizes one running pod in place.

    `room` returns why the node cannot grant the pod's requests; `event` emits an event with (type, reason, message).
    Without `set_cgroup`, the pod has no cgroup of its own, and only its runtime can enforce the pod's own limits.

    No limit of the pod's cgroup may be below that of a container. So it is raised before the containers are resized,
    and lowered after that.
    """

    def __init__(
        self,
        cri: CriClient,
        host: resources.HostResources,
        *,
        clock: Clock,
        room: Callable[[Pod], Awaitable[str]],
        event: Callable[[str, str, str], None],
        set_cgroup: SetCgroup | None = None,
    ) -> None:
        self.actuated_resources: dict[str, ActuatedResources] = {}
        """The actual resources of running containers, by id."""
        self.retry_at_s = 0.0
        """When to retry after a failure; 0: nothing has failed."""
        self.pod_level_resources: dict[str, Any] = {}
        """The fields of the pod's status about all containers together.

        `allocatedResources` are those granted, `resources` those of the last completed resize.
        """
        self._cri = cri
        self._host = host
        self._clock = clock
        self._find_shortage = room
        self._event = event
        self._set_cgroup = set_cgroup
        self._cgroup_limits = _NO_LIMITS  # the current limits of the pod as a whole
        self._told: tuple[str, LinuxContainerResources] | None = None  # the sandbox that has got them, and which
        self._pod: Pod | None = None
        self._grant: resizing.Grant | None = None
        self._whole_at_start: ResourceRequirements | None = None  # the pod's own resources before this kubelet's grants
        self._pending: ResizeProgress | None = None
        self._deferred_at_s = 0.0
        self._in_progress: ResizeProgress | None = None

    @property
    def resize_conditions(self) -> tuple[ResizeProgress, ...]:
        """The pod's resize conditions that are true."""
        return tuple(condition for condition in (self._pending, self._in_progress) if condition)

    @property
    def deferred_resize(self) -> DeferredResize | None:
        """The resize that waits for resources of the node."""
        return DeferredResize(self._pod, self._deferred_at_s) if self._pod and self._pending else None

    def update_pod(self, pod: Pod) -> Pod:
        """Takes the API's newest state of the pod, and returns the pod with the resources that it was granted."""
        self._pod = pod
        if self._grant is None:
            self._grant = resizing.granted_resources_from_status(pod)
            granted = resizing.with_granted_resources(pod, self._grant)
            self._whole_at_start = granted.spec.resources
            self.pod_level_resources = resources.pod_level_resource_status(granted)
            self._cgroup_limits = resources.pod_cgroup_resources(granted)
        return resizing.with_granted_resources(pod, self._grant)

    async def grant_pending_resize(self) -> Pod | None:
        """Grants a pending resize if the node has the resources. Returns the pod if that changed it."""
        pod = self._pod
        if pod is None or resizing.requested_resources(pod) == self._grant:
            if self._pending:
                self._pending = None
                self.retry_at_s = 0.0
            return None
        generation = pod.metadata.generation or 0
        if why := await self._find_shortage(pod):
            self._defer_resize(generation, why)
            return None

        self._grant = resizing.requested_resources(pod)
        self._pending = None
        self.retry_at_s = 0.0
        self._in_progress = ResizeProgress(IN_PROGRESS, generation)
        allocated = resources.pod_level_resource_status(pod)["allocatedResources"]
        self.pod_level_resources = self.pod_level_resources | {"allocatedResources": allocated}
        self._emit_resize_event(NORMAL, "ResizeStarted", "Pod resize started", generation)
        return pod

    def _defer_resize(self, generation: int, why: str) -> None:
        is_new_request = self._pending is None or self._pending.generation != generation
        if self._pending is None:
            self._deferred_at_s = self._clock.now_s()
        self._pending = ResizeProgress(PENDING, generation, DEFERRED, why)
        self.retry_at_s = self._clock.now_s() + RETRY_S
        if is_new_request:
            self._emit_resize_event(WARNING, "ResizeDeferred", f"Pod resize {DEFERRED}", generation, why)

    async def update_progress(self, pod: Pod, view: PodView) -> None:
        """Checks which containers run, and whether all of them have the granted resources.

        Raises the limits of the pod's cgroup if not, and lowers them if so. Raises CriError.
        """
        running = {attempt.id: attempt for attempt in view.containers if attempt.state == "running"}
        self.retry_at_s = min(self.retry_at_s, self._clock.now_s() + RETRY_S)  # The clock may have been set back.
        self.actuated_resources = {
            container_id: self.actuated_resources.get(container_id)
            or _resources_from_status(pod, attempt, self._whole_at_start)
            for container_id, attempt in running.items()
            if find_container(pod, attempt.name)
        }
        if self._in_progress:
            await self._complete_resize_if_done(pod, running)
        # The sum of its containers' limits also binds a pod's files in memory, and its ephemeral containers.
        is_limited = pod.spec.resources or self._cgroup_limits.memory_limit_in_bytes
        if is_limited and (sandbox := view.ready_sandbox):
            await self._tell_runtime(sandbox.id)

    async def _tell_runtime(self, sandbox_id: str) -> None:
        """Gives a sandbox the current limits of the pod as a whole. Raises CriError."""
        update = (sandbox_id, self._cgroup_limits)
        if update != self._told:
            try:
                await self._cri.update_sandbox(*update)
            except CriError as error:
                if error.code != "UNIMPLEMENTED":
                    raise
            self._told = update

    async def _complete_resize_if_done(self, pod: Pod, running: Mapping[str, ContainerView]) -> None:
        """Raises the limits of the pod's cgroup. Once all containers are resized, sets the granted ones."""
        assert self._in_progress
        granted = resources.pod_cgroup_resources(pod)
        with suppress(LaunchError):  # An event reports it, and the containers have limits of their own.
            await self._set_pod_cgroup_limits(pod, resources.max_resources(self._cgroup_limits, granted))
        if any(self._needs_resize(pod, attempt) for attempt in running.values()):
            return

        if why := await self._pod_memory_limit_error(pod, running, granted.memory_limit_in_bytes):
            self._record_resize_error(why)
            return
        try:
            await self._set_pod_cgroup_limits(pod, granted)
        except LaunchError as error:
            self._record_resize_error(error.message)
            return
        self._emit_resize_event(NORMAL, "ResizeCompleted", "Pod resize completed", self._in_progress.generation)
        self._in_progress = None
        self.retry_at_s = 0.0
        self.pod_level_resources = resources.pod_level_resource_status(pod)

    def _needs_resize(self, pod: Pod, running: ContainerView) -> bool:
        container = find_container(pod, running.name)
        if container is None:
            return False
        granted = resizing.fully_actuated_resources(pod, container)
        return bool(resizing.required_resize_action(container, self.actuated_resources[running.id], granted))

    async def resize(self, pod: Pod, container: Container, container_id: str) -> None:
        """Updates a running container to the granted resources."""
        granted = resizing.fully_actuated_resources(pod, container)
        actuated = self.actuated_resources.get(container_id)
        try:
            if actuated and (why := await self._memory_limit_error(container_id, actuated.amounts, granted.amounts)):
                self._record_resize_error(why)
                return
            await self._cri.update_container(container_id, resources.container_resources(pod, container, self._host))
        except CriError as error:
            if error.code == "UNAVAILABLE":
                raise
            if error.code != "UNIMPLEMENTED":  # A runtime without limits has nothing to update.
                self._record_resize_error(error.message)
                return
        self.actuated_resources[container_id] = granted

    async def _set_pod_cgroup_limits(self, pod: Pod, limits: LinuxContainerResources) -> None:
        """Changes the limits of the pod's cgroup. Raises LaunchError."""
        if self._set_cgroup and limits != self._cgroup_limits:
            await self._set_cgroup(pod, limits)
        self._cgroup_limits = limits

    async def _pod_memory_limit_error(self, pod: Pod, container_ids: Iterable[str], limit: int) -> str:
        """Returns why the memory limit of the pod's cgroup cannot be lowered; "" if it can. A limit of 0 is none."""
        current_limit = self._cgroup_limits.memory_limit_in_bytes
        if not limit or 0 < current_limit <= limit:
            return ""
        used = sum([await self._cri.memory_usage_bytes(container_id) for container_id in container_ids])
        return _memory_limit_message("pod ", limit, used) if used >= limit else ""

    async def _memory_limit_error(
        self, container_id: str, actuated: Mapping[str, Any], granted: Mapping[str, Any]
    ) -> str:
        """Returns why the memory limit cannot be lowered; the kernel would kill a container that uses more."""
        _, limit = granted["memory"]
        _, current_limit = actuated["memory"]
        if not limit or (current_limit and limit >= current_limit):
            return ""
        used = await self._cri.memory_usage_bytes(container_id)
        return _memory_limit_message("", limit, used) if used >= limit else ""

    def _record_resize_error(self, why: str) -> None:
        assert self._pod is not None
        progress = self._in_progress or ResizeProgress(IN_PROGRESS, self._pod.metadata.generation or 0)
        self.retry_at_s = self._clock.now_s() + RETRY_S
        if progress.message != why:
            self._emit_resize_event(WARNING, "ResizeError", "Pod resize error", progress.generation, why)
        self._in_progress = replace(progress, reason=ERROR, message=why)

    def _emit_resize_event(self, type_: str, reason: str, title: str, generation: int, error: str = "") -> None:
        """Emits an event as upstream, with all requested resources."""
        assert self._pod is not None
        spec = self._pod.spec
        summary: dict[str, Any] = {}
        for field, containers in (("initContainers", spec.initContainers), ("containers", spec.containers)):
            if containers:
                summary[field] = [_resources_summary(container) for container in containers]
        summary["generation"] = generation
        if error:
            summary["error"] = error
        self._event(type_, reason, f"{title}: {msgspec.json.encode(summary).decode()}")


def _resources_summary(container: Container) -> dict[str, Any]:
    return {"name": container.name, "resources": document_of(container.resources) if container.resources else {}}


def _memory_limit_message(owner: str, limit: int, used: int) -> str:
    return (
        f"cannot decrease memory limits: attempting to set {owner}memory limit ({limit}) below current usage ({used})"
    )


def _resources_from_status(pod: Pod, running: ContainerView, whole: ResourceRequirements | None) -> ActuatedResources:
    """Returns the resources of a container from its last status in the API, else those that were granted.

    That status leaves out the limits that the container has from its pod, whose resources were `whole` then.
    """
    container = find_container(pod, running.name)
    assert container is not None
    statuses = [*(pod.status.initContainerStatuses or []), *(pod.status.containerStatuses or [])] if pod.status else []
    for status in statuses:
        if (status.containerID or "").endswith(f"//{running.id}") and status.resources:  # RUNTIME://ID
            earlier = replace(pod, spec=replace(pod.spec, resources=whole))
            return resizing.fully_actuated_resources(earlier, replace(container, resources=status.resources))
    return resizing.fully_actuated_resources(pod, container)
