"""The types that pod_actions.py and pod_worker.py share: the actions on a pod, and the facts that decide about them."""

from collections.abc import Collection, Mapping, Sequence
from enum import Enum
from typing import Any, Literal

import msgspec

from minik8s.node.kubelet.lifecycle.crash_loop import CrashLoopBackOffState, CrashLoopPolicy
from minik8s.node.kubelet.lifecycle.rejections import PodRejection
from minik8s.node.kubelet.lifecycle.resizing import ActuatedResources, ResizeProgress
from minik8s.node.kubelet.runtime.runtime_view import ContainerView

SANDBOX = ""
"""The key of the sandbox in mappings whose other keys are container names."""
FAILED_HOOK = "FailedPostStartHook"
"""The message of a container whose postStart hook failed."""
PULL_ERROR = "ErrImagePull"
PULL_ERRORS = (PULL_ERROR, "RegistryUnavailable", "SignatureValidationFailed")
PULL_ERROR_S = 1.0  # how long the status shows one of these, before it shows ImagePullBackOff


class RunSandbox(msgspec.Struct, frozen=True):
    """Action: set up the pod's volumes and create its sandbox."""

    attempt: int


class StopSandbox(msgspec.Struct, frozen=True):
    """Action: stop a sandbox and release its IP address."""

    id: str


class RemoveSandbox(msgspec.Struct, frozen=True):
    """Action: remove a stopped sandbox that has no containers."""

    id: str


class StartContainer(msgspec.Struct, frozen=True):
    """Action: create and start a container. `replaces` is the attempt before it, if any."""

    name: str
    attempt: int
    replaces: ContainerView | None = None


class KillContainer(msgspec.Struct, frozen=True):
    """Action: run the preStop hook, then stop a container within the pod's grace period.

    All KillContainers of a plan are carried out in parallel.
    """

    id: str
    name: str
    message: str
    successor: Literal["by policy", "always", "afresh"] = "by policy"
    """Whether it starts again: as its restart policy says; in any case; or in any case and without a back-off."""
    is_abrupt: bool = False  # without a preStop hook or the pod's grace period


class ResizeContainer(msgspec.Struct, frozen=True):
    """Action: update the resources of a running container to those that its pod was granted."""

    id: str
    name: str


class RemoveContainer(msgspec.Struct, frozen=True):
    """Action: remove a stopped container, and its log."""

    id: str


Action = RunSandbox | StopSandbox | RemoveSandbox | StartContainer | KillContainer | ResizeContainer | RemoveContainer


class PodLifecycleStage(Enum):
    """The stages of a pod's life on its node."""

    STOPPING = "stopping"
    ENDED = "ended"
    RESTARTING = "restarting"
    STARTING = "starting"
    INITIALIZING = "initializing"
    RUNNING = "running"

    @property
    def is_final(self) -> bool:
        """Whether no container of the pod will start again."""
        return self in (PodLifecycleStage.STOPPING, PodLifecycleStage.ENDED)


class StartFailure(msgspec.Struct, frozen=True):
    """Why a container (or, under the name "", the sandbox) could not be started."""

    reason: str  # CreateContainerError, RunContainerError, ErrImagePull, …
    message: str
    at_s: float
    image: str = ""  # the image that is missing

    @property
    def back_off_reported_at_s(self) -> float:
        """When the reason of a failed image pull changes to ImagePullBackOff: soon after the failure, as upstream."""
        return self.at_s + PULL_ERROR_S if self.reason in PULL_ERRORS else self.at_s


class PodSyncInputs(msgspec.Struct, frozen=True):
    """What the kubelet knows about a pod beside its object and the runtime's view of it."""

    now_s: float
    began_at_s: float = 0.0  # when this node accepted the pod
    verdict: PodRejection | None = None  # why the pod must not run; None if it may
    reported_phase: str = ""  # of the last status, which the API may not have yet
    pod_ips: Sequence[str] = ()  # of the last sandbox that was ready
    policy: CrashLoopPolicy = msgspec.field(default_factory=CrashLoopPolicy)
    crash_loops: Mapping[str, CrashLoopBackOffState] = msgspec.field(default_factory=dict)  # by container name
    failures: Mapping[str, StartFailure] = msgspec.field(default_factory=dict)  # by container name; "" is the sandbox
    unhealthy: Mapping[str, str] = msgspec.field(default_factory=dict)  # container id → message of its failed probe
    # container id → whether its startup probe succeeded; absent: has none
    started: Mapping[str, bool] = msgspec.field(default_factory=dict)
    # container id → whether its readiness probe succeeds; absent: has none
    ready: Mapping[str, bool] = msgspec.field(default_factory=dict)
    failed_hooks: Mapping[str, str] = msgspec.field(default_factory=dict)  # container id → why its postStart failed
    replaced: Collection[str] = ()  # ids of containers that were stopped to be replaced
    stopped_sandboxes: Collection[str] = ()  # their ids. One that is merely not ready may still have its address.
    # Removed containers by name: see ContainerStartHistory.removed.
    removed: Mapping[str, ContainerView] = msgspec.field(default_factory=dict)
    # container id → the resources that the runtime has given it
    having: Mapping[str, ActuatedResources] = msgspec.field(default_factory=dict)
    resizes: Collection[ResizeProgress] = ()  # the pod's conditions about a resize that are true
    # the fields of the pod's status that describe all containers together
    whole: Mapping[str, Any] = msgspec.field(default_factory=dict)
    devices: Mapping[str, Sequence[Mapping[str, Any]]] = msgspec.field(default_factory=dict)
    """By container name: the health of its devices, as `allocatedResourcesStatus`."""
    has_recursive_readonly: bool = False  # whether the runtime supports recursive read-only mounts
    resize_at_s: float = 0.0  # when a failed resize may be tried again


class PodActionPlan(msgspec.Struct, frozen=True):
    """The actions to carry out for a pod now, in order, and when to decide again if nothing changes."""

    stage: PodLifecycleStage
    actions: tuple[Action, ...] = ()
    wake_at_s: float | None = None
    is_finished: bool = False  # nothing of a stopping pod is left
    is_overdue: bool = False  # activeDeadlineSeconds are exceeded: decide again with that verdict
