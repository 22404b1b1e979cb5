"""The history of a pod's containers that pod_actions.py needs: failed starts, restarts and replacements. Pure."""

from collections.abc import Iterable

from minik8s.kit.time.clock import Clock
from minik8s.node.kubelet.lifecycle.crash_loop import CrashLoopBackOffState, CrashLoopPolicy, back_off_after_restart
from minik8s.node.kubelet.lifecycle.launch_error import LaunchError
from minik8s.node.kubelet.lifecycle.plan import (
    SANDBOX,
    Action,
    KillContainer,
    PodActionPlan,
    StartContainer,
    StartFailure,
)
from minik8s.node.kubelet.runtime.runtime_view import ContainerView, PodView

# As upstream's retries of volumes, which are the usual reason why a sandbox cannot start.
_SANDBOX_FIRST_S = 0.5
_SANDBOX_MAX_S = 122.0


class ContainerStartHistory:
    """The start attempts of one pod's containers and its sandbox, by container name."""

    def __init__(self, policy: CrashLoopPolicy, clock: Clock) -> None:
        self.crash_loops: dict[str, CrashLoopBackOffState] = {}
        self.failures: dict[str, StartFailure] = {}
        self.failed_hooks: dict[str, str] = {}
        """By container id: the error of its postStart hook."""
        self.replaced: set[str] = set()
        """Ids of containers that were stopped to be replaced."""
        self.removed: dict[str, ContainerView] = {}
        """By name: the newest attempt of each container that was removed because all containers restart."""
        self._awaiting_successor: set[str] = set()  # ids in `replaced` whose successor has not been started yet
        self._policy = policy
        self._clock = clock

    def record_kills(self, kills: Iterable[KillContainer]) -> None:
        """Records that these containers are stopped now."""
        self._awaiting_successor = {kill.id for kill in kills if kill.successor != "by policy"}
        self.replaced |= self._awaiting_successor
        for kill in kills:
            if kill.successor == "afresh":
                self.crash_loops.pop(kill.name, None)

    def plan_replaces_killed_container(self, plan: PodActionPlan) -> bool:
        """Returns whether the plan starts a successor of a container that was stopped to be replaced.

        As upstream, the pod's status does not show the gap. It does if the first attempt to start the successor fails.
        """
        awaiting = self._awaiting_successor
        self._awaiting_successor = set()
        predecessors = [action.replaces for action in plan.actions if isinstance(action, StartContainer)]
        return any(predecessor and predecessor.id in awaiting for predecessor in predecessors)

    def record_start(self, action: StartContainer) -> None:
        """Records that a container is started; if it was a restart, the next one waits longer.

        As upstream, the replacement of the first attempt does not count.
        """
        previous = action.replaces
        if not previous:
            return
        is_first_attempt_replaced = previous.attempt == 0 and previous.id in self.replaced
        if not is_first_attempt_replaced:
            self._advance_back_off(action.name, previous.finished_at_s)

    def record_removal(self, container_id: str, view: PodView) -> None:
        """Records that the runtime has removed a container."""
        self.failed_hooks.pop(container_id, None)
        for container in view.containers:
            is_newest = container.id == container_id and view.latest_attempt(container.name) is container
            if is_newest and container.state == "exited":
                self.removed[container.name] = container

    def record_success(self, name: str = SANDBOX) -> None:
        """Records that a container, or the sandbox, has started."""
        self.failures.pop(name, None)
        if name == SANDBOX:
            self.crash_loops.pop(name, None)

    def record_image_arrival(self, name: str) -> None:
        """Records that the node now has the image that a container could not get, so that it is tried at once."""
        self.failures.pop(name, None)

    def record_first_run(self, name: str) -> None:
        """Records that a container has started for the first time. As upstream, failed pulls do not delay restarts."""
        self.crash_loops.pop(name, None)

    def record_failure(self, action: Action, error: LaunchError) -> None:
        """Records that a container, or the sandbox, could not be started. It is tried again after a delay."""
        name = action.name if isinstance(action, StartContainer) else SANDBOX
        now_s = self._clock.now_s()
        self.failures[name] = StartFailure(error.reason, error.message, now_s, error.image)
        if error.reason == "CreateContainerConfigError":
            return  # As upstream, the delay does not grow while a container waits for a ConfigMap or Secret.
        is_restart = isinstance(action, StartContainer) and action.replaces
        if not is_restart:  # `record_start` advances the back-off of a restart.
            self._advance_back_off(name, now_s)

    def _advance_back_off(self, name: str, ended_at_s: float) -> None:
        crash_loop = self.crash_loops.get(name)
        policy = self._policy
        if name == SANDBOX:
            policy = CrashLoopPolicy(min(policy.first_s, _SANDBOX_FIRST_S), min(policy.max_s, _SANDBOX_MAX_S))
        self.crash_loops[name] = back_off_after_restart(crash_loop, ended_at_s, self._clock.now_s(), policy)
