"""The error that launcher.py and puller.py raise when a pod or container cannot start. status.py shows it."""

from minik8s.kit.process.error_text import encodable
from minik8s.node.kubelet.lifecycle.rejections import PodRejection


class LaunchError(Exception):
    """A pod's sandbox or container could not be started; kubectl shows `reason` in the STATUS column."""

    def __init__(
        self,
        reason: str,
        message: str,
        *,
        is_passing: bool = False,
        awaits_wake: bool = False,
        verdict: PodRejection | None = None,
        image: str = "",
    ) -> None:
        super().__init__(message)
        self.reason = reason
        self.message = encodable(message)
        # a temporary problem, such as a runtime that is restarting: retry soon, without back-off
        self.is_passing = is_passing
        self.awaits_wake = awaits_wake  # no retry is needed: the pod's worker is woken when the problem has ended
        self.verdict = verdict  # set if the pod can never start on this node
        self.image = image  # the missing image: that of the container, or of one of its volumes
