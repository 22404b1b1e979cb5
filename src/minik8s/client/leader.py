"""Leader election with a Lease, as in client-go: one of several candidates is active, the others stand by.

The leader renews the Lease. A candidate takes it when it has not been renewed for `lease_duration_s`. The clocks of
machines are never compared: a candidate measures with its own clock how long the Lease has been unchanged. A leader
that cannot renew for `renew_deadline_s` (less than the duration) stops working before another one can start. Every
write contains the resourceVersion, so that only one of two candidates succeeds. A leader that is stopped releases the
Lease, and the next one takes over within `retry_period_s`. If it was killed, this takes `lease_duration_s`, or no time
if the next candidate has the same identity (`file_locks.reserve_stored_identity`).

A leader whose watches are stale releases the Lease, too, and lets the other candidates go first. It takes the Lease
again if none does: they may all lack the same kind, and a leader for the other kinds is better than none.
"""

import asyncio
import math
import random
from asyncio import sleep
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Any

from minik8s.api.coordination_v1 import LEASES, Lease
from minik8s.api.errors import StatusError
from minik8s.client.client import Client
from minik8s.kit.process.health import Check
from minik8s.kit.process.log import get_logger
from minik8s.kit.time.aligned_ticks import seconds_until_next_tick
from minik8s.kit.time.clock import Clock, clock_without_offset, micro_timestamp

log = get_logger(__name__)

_JUST_AFTER_S = 0.01  # A candidate tries when a Lease has just expired, however long its retry period is.
_OFFER_EVERY_S = 60.0  # how often a leader with stale watches offers its Lease to the others
_FIRST_OFFER_S = 7.0  # of a term; after an outage, informers need up to 5 s of back-off to notice its end
_OFFER_RETRY_PERIODS = 3  # how long; a candidate tries at least every 1.2 periods


@dataclass(frozen=True, slots=True)
class LeaderElectionTiming:
    """The durations of leader election: how long a Lease is valid, and when it is renewed or given up.

    The defaults are those of client-go.
    """

    lease_duration_s: float = 15.0
    renew_deadline_s: float = 10.0
    retry_period_s: float = 2.0

    @property
    def renewal_s(self) -> float:
        """How often a leader renews the Lease. Each renewal is a write to the store, so it is as rare as possible."""
        return self.renew_deadline_s / 2

    @property
    def attempt_s(self) -> float:
        """The time limit for one attempt. A second attempt, at another server, must fit in before the deadline."""
        return max(self.retry_period_s, self.renew_deadline_s / 4)

    def fault(self) -> str | None:
        """Return what is wrong with these values, in the words of upstream, or None."""
        if self.lease_duration_s < 1:
            return "leaseDuration must be at least one second"
        if self.lease_duration_s <= self.renew_deadline_s:
            return "leaseDuration must be greater than renewDeadline"
        if self.renew_deadline_s <= 1.2 * self.retry_period_s:
            return "renewDeadline must be greater than retryPeriod*JitterFactor"
        if not self.retry_period_s:
            return "retryPeriod must be greater than zero"
        return None


@dataclass(slots=True)
class LeaseObservation:
    """The last state of a Lease that a candidate has seen, and the time of its last change on the candidate's clock."""

    record: tuple[Any, ...] | None = None
    changed_s: float = 0.0

    def see(self, lease: Lease, now_s: float) -> None:
        """Record the Lease as read at `now_s`."""
        spec = lease.spec
        record = (spec.holderIdentity, spec.renewTime, spec.leaseTransitions) if spec else ()
        if record != self.record:
            self.record, self.changed_s = record, now_s


def may_take(lease: Lease, seen: LeaseObservation, identity: str, now_s: float) -> bool:
    """Whether the candidate `identity` holds the Lease, or may take it now."""
    spec = lease.spec
    if spec is None or not spec.holderIdentity or spec.holderIdentity == identity:
        return True
    return now_s >= seen.changed_s + (spec.leaseDurationSeconds or 0)


# The names of earlier releases. Type checkers see these assignments, but not the aliases of `minik8s.old_names`.
Timing = LeaderElectionTiming
Observation = LeaseObservation


class LeaderElection:
    """One candidate in the leader election for the Lease `namespace`/`name`."""

    def __init__(
        self,
        client: Client,
        name: str,
        *,
        identity: str,
        clock: Clock,
        rng: random.Random,
        namespace: str = "kube-system",
        timing: LeaderElectionTiming | None = None,
    ) -> None:
        self._client = client
        self._name = name
        self._namespace = namespace
        self._identity = identity
        self._clock, self._timer = clock, clock_without_offset(clock)
        self._rng = rng
        self._timing = timing or LeaderElectionTiming()
        self._seen = LeaseObservation()
        self._held: Lease | None = None  # as last written, so that a renewal needs one request
        self._stale_watches: Check = lambda: None
        self._next_offer_s = -math.inf
        self._is_out_of_touch = False
        self.is_leader = False

    def lost_lease_error(self) -> str | None:
        """The check `leader-election` of /readyz. It fails from the loss of the Lease until that can be read again."""
        return "the lease was lost, and cannot be read" if self._is_out_of_touch else None

    async def run(self, lead: Callable[[], Awaitable[None]], *, stale_watches: Check = lambda: None) -> None:
        """Call `lead` while this candidate is the leader, and cancel it when it is not. An exception of `lead` ends the
        election. `stale_watches` returns why this candidate cannot see the cluster, or None."""
        self._stale_watches = stale_watches
        while True:
            deadline_s = self._timer.monotonic_s() + self._timing.renew_deadline_s
            # The answer is worthless after the deadline, as when the process was frozen in between.
            if not await self._try_acquire_or_renew(self._timing.attempt_s) or self._timer.monotonic_s() >= deadline_s:
                await self._sleep_retry_period()
                continue
            self._is_out_of_touch = False
            self._next_offer_s = max(self._next_offer_s, self._timer.monotonic_s() + _FIRST_OFFER_S)
            log.info("became leader", lease=self._name, identity=self._identity)
            self.is_leader = True
            try:
                await self._lead_until_lost(lead, deadline_s)
            finally:
                self.is_leader, self._is_out_of_touch = False, True
                await self._release_lease()
            log.warning("lost leadership", lease=self._name, identity=self._identity)
            if self._stale_watches():
                await sleep(_OFFER_RETRY_PERIODS * self._timing.retry_period_s)

    async def _lead_until_lost(self, lead: Callable[[], Awaitable[None]], deadline_s: float) -> None:
        async def work() -> None:
            await lead()
            raise AssertionError("lead() ended by itself")

        async with asyncio.TaskGroup() as tasks:
            task = tasks.create_task(work())
            await self._renew_until_lost(deadline_s)
            task.cancel()

    async def _renew_until_lost(self, deadline_s: float) -> None:
        # Leaders on the same machine renew at the same moment, so that the store writes their Leases together.
        pause_s = seconds_until_next_tick(self._timer.monotonic_s(), self._timing.renewal_s)
        while (left_s := deadline_s - self._timer.monotonic_s()) > 0:
            await sleep(min(left_s, pause_s))
            asked_s = self._timer.monotonic_s()
            if asked_s >= self._next_offer_s and (error := self._stale_watches()):
                log.warning("releasing the lease", lease=self._name, error=error)
                self._next_offer_s = asked_s + _OFFER_EVERY_S
                return
            # A call to a frozen server must end early enough for another one to another server.
            if await self._try_acquire_or_renew(min(self._timing.attempt_s, max(deadline_s - asked_s, 0.01))):
                # Counted from before the request: other candidates count from its arrival, which is later.
                deadline_s = asked_s + self._timing.renew_deadline_s
                pause_s = seconds_until_next_tick(self._timer.monotonic_s(), self._timing.renewal_s)
            else:
                pause_s = self._timing.retry_period_s / 5

    async def _try_acquire_or_renew(self, timeout_s: float) -> bool:
        """Take or renew the Lease. Returns whether this candidate holds it now."""
        try:
            async with asyncio.timeout(timeout_s):
                if self._held is not None:
                    held, self._held = self._held, None
                    transitions = (held.spec.leaseTransitions or 0) if held.spec else 0
                    self._held = await self._patch_lease(
                        held, self._build_lease_spec(transitions=transitions, acquire=False)
                    )
                    return True
                return await self._acquire_or_renew_lease()
        except TimeoutError:
            return False
        except StatusError as error:
            if error.reason not in ("Conflict", "AlreadyExists"):
                log.info("cannot acquire the lease", lease=self._name, reason=error.reason, error=error.message)
            return False

    async def _acquire_or_renew_lease(self) -> bool:
        try:
            lease = await self._client.get(LEASES, self._name, namespace=self._namespace)
        except StatusError as error:
            if error.reason != "NotFound":
                raise
            spec = self._build_lease_spec(transitions=0, acquire=True)
            document: dict[str, Any] = {"metadata": {"name": self._name, "namespace": self._namespace}, "spec": spec}
            self._held = await self._client.create(LEASES, document)
            return True
        now_s = self._timer.monotonic_s()
        self._seen.see(lease, now_s)
        self._is_out_of_touch = False
        if not may_take(lease, self._seen, self._identity, now_s):
            return False
        old = lease.spec
        is_ours = old is not None and old.holderIdentity == self._identity
        transitions = ((old.leaseTransitions or 0) if old else 0) + (0 if is_ours else 1)
        self._held = await self._patch_lease(
            lease, self._build_lease_spec(transitions=transitions, acquire=not is_ours)
        )
        return True

    async def _release_lease(self) -> None:
        """Release the Lease. If that fails, it expires."""
        # Shielded: this runs during cancellation, and must neither hang nor be interrupted by another signal.
        task = asyncio.ensure_future(self._clear_lease_holder())
        await asyncio.shield(task)

    async def _clear_lease_holder(self) -> None:
        self._held = None
        try:
            async with asyncio.timeout(1.0):
                lease = await self._client.get(LEASES, self._name, namespace=self._namespace)
                if lease.spec and lease.spec.holderIdentity == self._identity:
                    now = micro_timestamp(self._clock)
                    await self._patch_lease(lease, {"holderIdentity": "", "leaseDurationSeconds": 1, "renewTime": now})
        except (TimeoutError, StatusError) as error:
            log.info("lease not released", lease=self._name, error=str(error))

    async def _patch_lease(self, lease: Lease, spec: dict[str, Any]) -> Lease:
        patch = {"metadata": {"resourceVersion": lease.metadata.resourceVersion}, "spec": spec}
        return await self._client.patch(LEASES, self._name, patch, namespace=self._namespace)

    def _build_lease_spec(self, *, transitions: int, acquire: bool) -> dict[str, Any]:
        now = micro_timestamp(self._clock)
        spec = {
            "holderIdentity": self._identity,
            "leaseDurationSeconds": math.ceil(self._timing.lease_duration_s),
            "renewTime": now,
            "leaseTransitions": transitions,
        }
        return spec | {"acquireTime": now} if acquire else spec

    async def _sleep_retry_period(self) -> None:
        # Jitter, so that candidates that were started together do not always collide.
        pause_s = self._timing.retry_period_s * (1 + 0.2 * self._rng.random())
        expires_in_s = self._seen.changed_s + math.ceil(self._timing.lease_duration_s) - self._timer.monotonic_s()
        await sleep(min(pause_s, expires_in_s + _JUST_AFTER_S) if expires_in_s > 0 else pause_s)
