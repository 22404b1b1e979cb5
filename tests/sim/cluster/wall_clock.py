"""The time of day in a simulated cluster. All hosts share it, as the components on one machine do."""

from minik8s.kit.time.clock import LoopClock


class WallClock(LoopClock):
    """A clock whose time of day faults can move. Each run is a process of its own."""

    jumped_s = 0.0

    def now_s(self) -> float:
        return super().now_s() + WallClock.jumped_s
