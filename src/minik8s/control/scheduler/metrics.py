"""The Prometheus metrics of the scheduler, with upstream's names."""

from collections.abc import Callable

from prometheus_client import CollectorRegistry, Counter, Gauge, Histogram


class SchedulerMetrics:
    """The metrics of one scheduler; `pending` returns the number of waiting pods."""

    def __init__(self, registry: CollectorRegistry, *, pending: Callable[[], int]) -> None:
        self._attempts = Counter(
            "scheduler_schedule_attempts", "Scheduling attempts", ["result", "profile"], registry=registry
        )
        self.duration = Histogram("scheduler_scheduling_algorithm_duration_seconds", "Cycles", registry=registry)
        self._preemptions = Counter("scheduler_preemption_attempts", "Searches for victims", registry=registry)
        self._victims = Histogram("scheduler_preemption_victims", "Victims of one preemption", registry=registry)
        Gauge("scheduler_pending_pods", "Pods without a node", registry=registry).set_function(pending)

    def record_attempt(self, result: str, profile: str) -> None:
        """Counts a finished attempt, with the result scheduled, unschedulable or error."""
        self._attempts.labels(result, profile).inc()

    def record_preemption(self, victims: int) -> None:
        """Counts a preemption attempt and its victims."""
        self._preemptions.inc()
        if victims:
            self._victims.observe(victims)
