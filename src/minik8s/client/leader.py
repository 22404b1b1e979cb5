"""Leader election with a Lease, as in client-go: one of several candidates is active, the others stand by.

The leader renews the Lease. A candidate takes it when it has not been renewed for `lease_duration_s`. The clocks of
machines are never compared: a candidate measures with its own clock how long the Lease has been unchanged. A leader
that cannot renew for `renew_deadline_s` (less than the duration) stops working before another one can start. Every
write contains the resourceVersion, so that only one of two candidates succeeds. A leader that is stopped releases the
Lease, and the next one takes over within `retry_period_s`. If it was killed, this takes `lease_duration_s`, or no time
if the kernel proves to a candidate that the leader's process has ended (`CandidateIdentity`).

A leader that reads another holder in the Lease stops at once. That happens if somebody writes back an older Lease: its
holder has ended, so a candidate takes it without waiting for the leader's deadline.

A leader whose watches are stale says so in an annotation of the Lease. A candidate whose own watches work answers with
another annotation, and only then does the leader release the Lease. If all lack the same kind, nothing changes.
"""

import asyncio
import contextlib
import math
import random
from asyncio import sleep
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass
from typing import Any

from minik8s.api.coordination_v1 import LEASES, Lease
from minik8s.api.errors import StatusError
from minik8s.client.client import Client
from minik8s.client.failure_log import FailureLog
from minik8s.kit.process.candidate_identity import CandidateIdentity
from minik8s.kit.process.health import Check
from minik8s.kit.process.log import get_library_logger
from minik8s.kit.time.aligned_ticks import seconds_until_next_tick
from minik8s.kit.time.clock import Clock, clock_without_offset, micro_timestamp

log = get_library_logger(__name__)

_JUST_AFTER_S = 0.01  # A candidate tries when a Lease has just expired, however long its retry period is.
_LOCK_CHECK_S = 0.05  # How often a candidate checks, without a request, whether a leader on this machine has ended.
_BLOCKED_S = 1.0  # If timers are this late, a timeout says nothing about the API server.
_JITTER = 0.2  # A share of the retry period, so that candidates that were started together do not always collide.
_RELEASE_TIMEOUT_S = 1.0
_RENEWAL_S = 2.0  # as upstream
_RENEWAL_RETRIES_PER_PERIOD = 5
_FIRST_ATTEMPT_SHARE = 0.7  # The share of the time until the deadline that the first attempt of a renewal may take.

# With the first annotation, a leader offers its Lease. With the second one, a candidate accepts the offer.
_STALE_ANNOTATION = "minik8s.io/stale-watches"
_SUCCESSOR_ANNOTATION = "minik8s.io/successor"
# A new leader makes no offer for this time. Informers need up to 5 s of back-off to notice the end of an outage.
_FIRST_OFFER_S = 7.0
# For so many retry periods, a former leader leaves the Lease to its successor, which tries at least every 1.2 periods.
_OFFER_RETRY_PERIODS = 3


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
        """How often a leader renews the Lease. It survives a pause that is this much shorter than its deadline."""
        return min(max(_RENEWAL_S, self.retry_period_s), self.renew_deadline_s / 2)

    @property
    def attempt_s(self) -> float:
        """The time limit for one attempt. A second attempt, at another server, must fit in before the deadline."""
        remaining_s = self.renew_deadline_s - self.renewal_s  # when a renewal begins
        return max(self.retry_period_s, min(self.renew_deadline_s / 2, _FIRST_ATTEMPT_SHARE * remaining_s))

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
            self.record = record
            self.changed_s = now_s


def may_take(lease: Lease, seen: LeaseObservation, identity: str, now_s: float) -> bool:
    """Whether the candidate `identity` holds the Lease, or may take it now."""
    spec = lease.spec
    if spec is None or not spec.holderIdentity or spec.holderIdentity == identity:
        return True
    return now_s >= seen.changed_s + (spec.leaseDurationSeconds or 0)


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
        self._identity = str(identity)
        self._local_identity = identity if isinstance(identity, CandidateIdentity) else None
        self._clock = clock
        self._machine_clock = clock_without_offset(clock)
        self._rng = rng
        self._timing = timing or LeaderElectionTiming()
        self._failures = FailureLog(__name__, lease=name)

        # What this candidate knows of the Lease.
        self._observation = LeaseObservation()
        self._held_lease: Lease | None = None  # as last written, so that a renewal needs one request
        self._awaited_holder = ""  # who has held the Lease in the last attempt
        # The Lease's `leaseTransitions` in this candidate's last term; None if another one may have led since.
        self._last_term_transitions: int | None = None
        self._is_lost_and_unreadable = False
        self._is_deposed = False  # whether this candidate has read another holder during its last term

        # For handing the Lease over to a candidate with better watches.
        self._stale_watches: Check = lambda: None
        self._sees_all: Callable[[], bool] = lambda: True
        self._first_offer_s = math.inf

        self.is_leader = False
        self.is_resumed = False
        """Whether the present term follows one of this candidate, without another leader in between."""

    def lost_lease_error(self) -> str | None:
        """The check `leader-election` of /readyz. It fails from the loss of the Lease until that can be read again."""
        return "the lease was lost, and cannot be read" if self._is_lost_and_unreadable else None

    async def run(
        self,
        lead: Callable[[], Awaitable[None]],
        *,
        stale_watches: Check = lambda: None,
        sees_all: Callable[[], bool] | None = None,
    ) -> None:
        """Call `lead` while this candidate is the leader, and cancel it when it is not. If it raises, so does this.

        `stale_watches` returns why this candidate cannot see the cluster, or None. It asks for the Lease of a leader
        with stale watches if `sees_all` is true; by default, if its own are not stale.
        """
        self._stale_watches = stale_watches
        self._sees_all = sees_all or (lambda: not stale_watches())
        while True:
            deadline_s = self._machine_clock.monotonic_s() + self._timing.renew_deadline_s
            is_acquired = await self._try_acquire_or_renew(self._timing.attempt_s)
            # The answer is worthless after the deadline, as when the process was frozen in between.
            if is_acquired and self._machine_clock.monotonic_s() < deadline_s:
                await self._serve_term(lead, deadline_s)
            else:
                await self._sleep_retry_period()

    async def _serve_term(self, lead: Callable[[], Awaitable[None]], deadline_s: float) -> None:
        """Lead until the Lease is lost, and release it."""
        self._is_lost_and_unreadable = False
        self._first_offer_s = self._machine_clock.monotonic_s() + _FIRST_OFFER_S
        transitions = _transitions(self._held_lease)
        self.is_resumed = transitions == self._last_term_transitions
        self._last_term_transitions = transitions
        log.info("became leader", lease=self._name, identity=self._identity)
        self.is_leader = True
        self._is_deposed = False

        try:
            await self._lead_until_lost(lead, deadline_s)
            has_successor = _has_annotation(self._held_lease, _SUCCESSOR_ANNOTATION)
        finally:
            self.is_leader = False
            self._is_lost_and_unreadable = not self._is_deposed
            await self._release_lease()

        log.warning("lost leadership", lease=self._name, identity=self._identity)
        if has_successor:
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
        pause_s = seconds_until_next_tick(self._machine_clock.monotonic_s(), self._timing.renewal_s)
        while (remaining_s := deadline_s - self._machine_clock.monotonic_s()) > 0:
            due_s = self._machine_clock.monotonic_s() + min(remaining_s, pause_s)
            await sleep(min(remaining_s, pause_s))
            sent_s = self._machine_clock.monotonic_s()
            if _has_annotation(self._held_lease, _SUCCESSOR_ANNOTATION):
                log.warning("releasing the lease", lease=self._name, error=self._stale_watches())
                return

            # A call to a frozen server must end early enough for another one to another server.
            timeout_s = min(self._timing.attempt_s, max(deadline_s - sent_s, 0.01))
            if await self._try_acquire_or_renew(timeout_s, late_s=sent_s - due_s):
                # Counted from before the request: other candidates count from its arrival, which is later.
                deadline_s = sent_s + self._timing.renew_deadline_s
                pause_s = seconds_until_next_tick(self._machine_clock.monotonic_s(), self._timing.renewal_s)
            elif self._is_deposed:
                return
            else:
                pause_s = self._timing.retry_period_s / _RENEWAL_RETRIES_PER_PERIOD

    async def _try_acquire_or_renew(self, timeout_s: float, *, late_s: float = 0.0) -> bool:
        """Take or renew the Lease, `late_s` after this was due. Returns whether this candidate holds it now."""
        planned_end_s = self._machine_clock.monotonic_s() - late_s + timeout_s
        try:
            async with asyncio.timeout(timeout_s):
                if self._held_lease is not None:
                    lease = self._held_lease
                    self._held_lease = None  # If the renewal fails, the next attempt reads the Lease.
                    self._held_lease = await self._renew(lease)
                    return True
                is_held = await self._acquire_or_renew_lease()
        except TimeoutError:
            cause = "the API server did not respond in time"
            if self._machine_clock.monotonic_s() > planned_end_s + _BLOCKED_S:
                cause = "the event loop was blocked, or the process was paused"
            self._failures.warn("cannot acquire the lease", cause)
            return False
        except StatusError as error:
            if error.reason not in ("Conflict", "AlreadyExists"):
                self._failures.warn("cannot acquire the lease", error.message, reason=error.reason)
            return False
        self._failures.resolve("the requests for the lease no longer fail")
        return is_held

    async def _acquire_or_renew_lease(self) -> bool:
        """Read the Lease, and create, renew or take it if that is allowed. Returns whether this candidate holds it."""
        try:
            lease = await self._client.get(LEASES, self._name, namespace=self._namespace)
        except StatusError as error:
            if error.reason != "NotFound":
                raise
            await self._create_lease()
            return True

        now_s = self._machine_clock.monotonic_s()
        self._observation.see(lease, now_s)
        self._is_lost_and_unreadable = False
        holder = lease.spec.holderIdentity if lease.spec else None
        if holder and holder != self._identity:
            self._last_term_transitions = None
            if self.is_leader:  # Even if that holder has ended, it may have led. So this term is over.
                log.warning("the lease has another holder", lease=self._name, holder=holder)
                self._is_deposed = True
                return False

        if holder and self._local_identity and self._local_identity.has_ended(holder):
            log.info("the leader's process has ended, so its lease is free", lease=self._name, holder=holder)
        elif not may_take(lease, self._observation, self._identity, now_s):
            self._awaited_holder = holder or ""
            await self._ask_for_offered_lease(lease)
            return False

        if holder == self._identity:
            self._held_lease = await self._renew(lease)
        else:
            self._held_lease = await self._take_over(lease, is_released=not holder)
        return True

    async def _create_lease(self) -> None:
        spec = self._build_lease_spec(transitions=0, acquire=True)
        document: dict[str, Any] = {"metadata": {"name": self._name, "namespace": self._namespace}, "spec": spec}
        self._last_term_transitions = None  # Nothing tells who has led since the last term.
        self._held_lease = await self._client.create(LEASES, document)

    async def _ask_for_offered_lease(self, lease: Lease) -> None:
        """Volunteer as the successor of a leader whose watches are stale."""
        if (
            _has_annotation(lease, _STALE_ANNOTATION)
            and not _has_annotation(lease, _SUCCESSOR_ANNOTATION)
            and self._sees_all()
        ):
            await self._patch_lease(lease, {}, {_SUCCESSOR_ANNOTATION: self._identity})

    async def _take_over(self, lease: Lease, *, is_released: bool) -> Lease:
        """Become the holder. That counts as a transition, unless this candidate has released the Lease itself."""
        transitions = _transitions(lease)
        is_own_release = is_released and transitions == self._last_term_transitions
        if not is_own_release:
            transitions += 1
        spec = self._build_lease_spec(transitions=transitions, acquire=True)
        return await self._patch_lease(lease, spec, _without_offer(lease))

    async def _renew(self, lease: Lease) -> Lease:
        """Renew the Lease, and make or withdraw the offer to hand it over."""
        is_offered = (
            self.is_leader and self._machine_clock.monotonic_s() >= self._first_offer_s and self._stale_watches()
        )
        spec = self._build_lease_spec(transitions=_transitions(lease), acquire=False)
        return await self._patch_lease(
            lease, spec, {_STALE_ANNOTATION: "true"} if is_offered else _without_offer(lease)
        )

    async def _release_lease(self) -> None:
        """Release the Lease. If that fails, it expires."""
        # Shielded: this runs during cancellation, and must neither hang nor be interrupted by another signal.
        task = asyncio.ensure_future(self._clear_lease_holder())
        await asyncio.shield(task)

    async def _clear_lease_holder(self) -> None:
        self._held_lease = None
        try:
            async with asyncio.timeout(_RELEASE_TIMEOUT_S):
                lease = await self._client.get(LEASES, self._name, namespace=self._namespace)
                if lease.spec and lease.spec.holderIdentity == self._identity:
                    now = micro_timestamp(self._clock)
                    await self._patch_lease(lease, {"holderIdentity": "", "leaseDurationSeconds": 1, "renewTime": now})
        except (TimeoutError, StatusError) as error:
            log.info("lease not released", lease=self._name, error=str(error))

    async def _patch_lease(
        self, lease: Lease, spec: dict[str, Any], annotations: Mapping[str, str | None] | None = None
    ) -> Lease:
        patch: dict[str, Any] = {"metadata": {"resourceVersion": lease.metadata.resourceVersion}, "spec": spec}
        if annotations:
            patch["metadata"]["annotations"] = annotations
        return await self._client.patch(LEASES, self._name, patch, namespace=self._namespace)

    def _build_lease_spec(self, *, transitions: int, acquire: bool) -> dict[str, Any]:
        now = micro_timestamp(self._clock)
        spec = {
            "holderIdentity": self._identity,
            "leaseDurationSeconds": math.ceil(self._timing.lease_duration_s),
            "renewTime": now,
            "leaseTransitions": transitions,
        }
        if acquire:
            spec["acquireTime"] = now
        return spec

    async def _sleep_retry_period(self) -> None:
        pause_s = self._timing.retry_period_s * (1 + _JITTER * self._rng.random())
        expiry_s = self._observation.changed_s + math.ceil(self._timing.lease_duration_s)
        expires_in_s = expiry_s - self._machine_clock.monotonic_s()
        if expires_in_s > 0:
            pause_s = min(pause_s, expires_in_s + _JUST_AFTER_S)
        await self._wait_for_end_of_holder(pause_s)

    async def _wait_for_end_of_holder(self, timeout_s: float) -> None:
        """Sleep for `timeout_s`, or less if the holder runs on this machine and its process ends."""
        holder = self._awaited_holder
        self._awaited_holder = ""  # If the next attempt fails, a whole pause follows it.
        if self._local_identity is None or not self._local_identity.is_local(holder):
            await sleep(timeout_s)
            return
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(timeout_s):
                while not self._local_identity.has_ended(holder):  # noqa: ASYNC110 - no event reports a released lock
                    await sleep(_LOCK_CHECK_S)


def _transitions(lease: Lease | None) -> int:
    return (lease.spec.leaseTransitions or 0) if lease and lease.spec else 0


def _has_annotation(lease: Lease | None, name: str) -> bool:
    return lease is not None and name in (lease.metadata.annotations or {})


def _without_offer(lease: Lease) -> dict[str, None]:
    """Return the patch of the annotations that removes an offer and its answer."""
    return {name: None for name in (_STALE_ANNOTATION, _SUCCESSOR_ANNOTATION) if _has_annotation(lease, name)}
