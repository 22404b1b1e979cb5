"""Stops a container because its runtime stops, and gives it the grace period of its pod to save its data.

The kubelet has ended by then, so it passes the period, the preStop hook and the order of sidecars in annotations of
each container. Unlike StopContainer, a shutdown does not wait for a program that has no hook and cannot notice the
signal, such as `sleep` as process 1.
"""

import asyncio
import math
from collections.abc import Iterable

from minik8s.kit.process.log import get_logger
from minik8s.kit.time.clock import Clock
from minik8s.node.runtime.container import Container
from minik8s.node.runtime.shutdown_files import ShutdownFiles
lazy from minik8s.node.runtime.pre_stop_hook import run_pre_stop_hook

log = get_logger(__name__)

# Upstream's kubelet sets these annotations, too.
GRACE_PERIOD = "io.kubernetes.pod.terminationGracePeriod"
PRE_STOP_HANDLER = "io.kubernetes.container.preStopHandler"
SIDECAR_INDEX = "minik8s.io/sidecar-index"  # the place of a sidecar among the init containers; only ours sets it
GRACE_S_MIN = 2.0  # as in upstream's kubelet; also in a hurried shutdown
_HURRY_CHECK_S = 0.1


async def shut_down_container(
    container: Container,
    pod_containers: Iterable[Container],
    pod_ip: str,
    grace_s_max: float,
    files: ShutdownFiles,
    clock: Clock,
) -> None:
    """Runs the preStop hook and sends the stop signal. At the end of the grace period, it kills what is left.

    A sidecar gets its signal when those of `pod_containers` that have started after it have ended.
    """
    grace_s = grace_period_s(container.config.annotations.get(GRACE_PERIOD, ""), grace_s_max)
    has_time = grace_s > 0 and container.record.state == "running" and not files.is_hurried()
    # If the kubelet has begun to stop the container, its hook has run before the signal.
    runs_hook = has_time and PRE_STOP_HANDLER in container.config.annotations and not container.has_stop_signal
    if has_time:
        deadline_s = clock.monotonic_s() + grace_s
        if runs_hook:
            await _wait_for_hook(container, pod_ip, grace_s, files, clock)
        for other in pod_containers:
            if _start_order(other) > _start_order(container):
                await _wait_while_running(other, deadline_s, files, clock)
        grace_s = max(round(deadline_s - clock.monotonic_s()), min(grace_s, GRACE_S_MIN))
    # A hook is the usual way to stop a program that no signal reaches, and may return before that has saved its data.
    if grace_s > 0 and (await container.send_stop_signal() or runs_hook):
        await _wait_for_exit(container, grace_s, files, clock)
    await container.stop(0)


def grace_period_s(annotation: str, grace_s_max: float) -> float:
    """Returns the time between the stop signal and SIGKILL. A container without the annotation gets the limit."""
    if not annotation.isdecimal():
        return grace_s_max
    return min(max(float(annotation), GRACE_S_MIN), grace_s_max)


def _start_order(container: Container) -> float:
    """Returns a number that is greater for those containers of a pod that start later, and so may use the others."""
    index = container.config.annotations.get(SIDECAR_INDEX, "")
    return float(index) if index.isdecimal() else math.inf


async def _wait_while_running(container: Container, deadline_s: float, files: ShutdownFiles, clock: Clock) -> None:
    while container.record.state == "running" and clock.monotonic_s() < deadline_s and not files.is_hurried():
        if await container.exits_within(_HURRY_CHECK_S):
            return


async def _wait_for_hook(container: Container, pod_ip: str, grace_s: float, files: ShutdownFiles, clock: Clock) -> None:
    deadline_s = clock.monotonic_s() + grace_s
    title = f"the preStop hook of {_title(container)}"
    hook = asyncio.create_task(run_pre_stop_hook(container.config.annotations[PRE_STOP_HANDLER], container, pod_ip))
    await asyncio.wait([hook], timeout=min(grace_s, GRACE_S_MIN))
    if not hook.done() and grace_s > GRACE_S_MIN:
        files.add_note(f"waiting up to {grace_s:g} s for {title}")
    while not (hook.done() or container.exited.is_set() or files.is_hurried()):
        if clock.monotonic_s() >= deadline_s:
            files.add_note(f"{title} did not end within {grace_s:g} s")
            break
        await asyncio.wait([hook], timeout=_HURRY_CHECK_S)
    if hook.cancel():
        await asyncio.wait([hook])
    elif not hook.result() and not container.exited.is_set():  # A hook that stops its program is killed with it.
        files.add_note(f"{title} has failed")


async def _wait_for_exit(container: Container, grace_s: float, files: ShutdownFiles, clock: Clock) -> None:
    deadline_s = clock.monotonic_s() + grace_s
    if await container.exits_within(min(grace_s, GRACE_S_MIN)) or files.is_hurried():
        return
    pod = container.bundle.sandbox.metadata
    title = _title(container)
    if grace_s > GRACE_S_MIN:
        log.info("waiting for a container to stop", container=container.record.id, pod=pod.name, grace_s=grace_s)
        files.add_note(f"waiting up to {grace_s:g} s for {title} to stop")
    while clock.monotonic_s() < deadline_s:
        if await container.exits_within(_HURRY_CHECK_S) or files.is_hurried():
            return
    log.info("killing a container after its grace period", container=container.record.id, pod=pod.name)
    files.add_note(f"killing {title}, which did not stop within {grace_s:g} s")


def _title(container: Container) -> str:
    pod = container.bundle.sandbox.metadata
    return f"container {container.config.metadata.name} of pod {pod.namespace}/{pod.name}"
