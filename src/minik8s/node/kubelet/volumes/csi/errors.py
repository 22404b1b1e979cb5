"""The error that volumes.py raises, and volume_setup.py reports in an event."""

from minik8s.node.kubelet.lifecycle.rejections import PodRejection


class CsiDriverError(Exception):
    """Raised when a CSI driver cannot mount a volume, or cannot mount it yet."""

    def __init__(
        self,
        step: str,
        volume: str,
        why: object,
        *,
        is_passing: bool = False,
        is_expected: bool = False,
        verdict: PodRejection | None = None,
    ) -> None:
        """`step` is upstream's name of the operation: MountVolume.SetUp, UnmountVolume.TearDown, …"""
        super().__init__(f'{step} failed for volume "{volume}" : {why}')
        self.reason = "VolumeResizeFailed" if step.endswith("NodeExpandVolume") else "FailedMount"  # of the event
        self.is_passing = is_passing  # a temporary problem: retry soon
        self.is_expected = is_expected  # every pod waits for this for a moment, so no event is needed
        self.verdict = verdict  # set if the pod cannot have the volume on this node
