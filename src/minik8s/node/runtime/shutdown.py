"""Stops a container because its runtime stops, and gives it the grace period of its pod to save its data.

The kubelet has ended by then, so it passes the period in an annotation of each container. Unlike StopContainer, a
shutdown does not wait for a program that cannot notice the signal, such as `sleep` as process 1.
"""

from minik8s.kit.process.log import get_logger
from minik8s.kit.time.clock import Clock
from minik8s.node.runtime.container import Container
from minik8s.node.runtime.shutdown_files import ShutdownFiles

log = get_logger(__name__)

GRACE_PERIOD = "io.kubernetes.pod.terminationGracePeriod"  # Upstream's kubelet sets this annotation, too.
GRACE_S_MIN = 2.0  # as in upstream's kubelet; also in a hurried shutdown
_HURRY_CHECK_S = 0.1


async def shut_down_container(container: Container, grace_s_max: float, files: ShutdownFiles, clock: Clock) -> None:
    """Sends the stop signal, waits for the end of the grace period at most, and kills what is left."""
    grace_s = grace_period_s(container.config.annotations.get(GRACE_PERIOD, ""), grace_s_max)
    if grace_s > 0 and await container.send_stop_signal():
        await _wait_for_exit(container, grace_s, files, clock)
    await container.stop(0)


def grace_period_s(annotation: str, grace_s_max: float) -> float:
    """Returns the time between the stop signal and SIGKILL. A container without the annotation gets the limit."""
    if not annotation.isdecimal():
        return grace_s_max
    return min(max(float(annotation), GRACE_S_MIN), grace_s_max)


async def _wait_for_exit(container: Container, grace_s: float, files: ShutdownFiles, clock: Clock) -> None:
    deadline_s = clock.monotonic_s() + grace_s
    if await container.exits_within(min(grace_s, GRACE_S_MIN)) or files.is_hurried():
        return
    pod = container.bundle.sandbox.metadata
    title = f"container {container.config.metadata.name} of pod {pod.namespace}/{pod.name}"
    if grace_s > GRACE_S_MIN:
        log.info("waiting for a container to stop", container=container.record.id, pod=pod.name, grace_s=grace_s)
        files.add_note(f"waiting up to {grace_s:g} s for {title} to stop")
    while clock.monotonic_s() < deadline_s:
        if await container.exits_within(_HURRY_CHECK_S) or files.is_hurried():
            return
    log.info("killing a container after its grace period", container=container.record.id, pod=pod.name)
    files.add_note(f"killing {title}, which did not stop within {grace_s:g} s")
