"""The rules for a write as a component sends it. It may arrive at any later time, and must be harmless then."""

import contextlib
from collections.abc import Iterator
from contextvars import ContextVar

import msgspec

from minik8s.api.errors import StatusError
from minik8s.api.request import MERGE_PATCH, Request
from tests.sim.cluster.api.calls import INQUIRY, Inquiry
from tests.sim.cluster.hosts import Process
from tests.sim.cluster.objects import Document, field
from tests.sim.cluster.views import earliest_cached_s
from tests.sim.cluster.weather import Doubt

HAS_ASKED: ContextVar[bool] = ContextVar("has_asked", default=False)
"""Whether a task of a component has asked an API server since it took its work from a queue."""
# The fields whose new value depends on the old one. A merge patch replaces a list as a whole.
_LISTS = ("metadata.finalizers", "metadata.ownerReferences", "spec.taints", "status.reservedFor")
_DERIVED = {
    "cronjobs": ("status",),
    "endpoints": ("subsets",),
    "jobs": ("status",),
    "nodes": ("spec.podCIDR", "status.volumesAttached"),
    "persistentvolumeclaims": ("spec.volumeName",),
    "persistentvolumes": ("spec.claimRef", "status.phase"),
    "poddisruptionbudgets": ("status",),
    "replicasets": ("spec.replicas",),
    "resourceclaims": ("status.allocation",),
    "resourcequotas": ("status",),
    "statefulsets": ("status.currentRevision",),
}
_OVERLOADED = ("ServiceUnavailable", "Timeout", "TooManyRequests")
# Users can take the reason for these deletions out of the victim: its owners, its time to live, its account.
_DELETING_BY_VERSION = ("garbage", "ttlafterfinished", "serviceaccount-token", "deployment")
_OF_MACHINES = ("nodes", "csinodes")  # What is true of a machine is true of each object with its name.


def describe(host: str, request: Request) -> str:
    target = "/".join(filter(None, (request.resource, request.name, request.subresource)))
    return f"{host} is about to {request.verb} {target}"


@contextlib.contextmanager
def judging(process: Process, request: Request) -> Iterator[None]:
    """Check a write, which the block sends, and note what its sender learns of it."""
    world, body = process.world, msgspec.json.decode(request.body)
    _check_leader(process, request)
    if isinstance(body, dict):
        _check_preconditions(process, request, body)
    write, has_asked = (process.name, request.verb, request.name), HAS_ASKED.get()
    world.confirmed[write] += has_asked
    reservation = _reserve(process, request, body)
    decided_s = earliest_cached_s(world.history, process.name, world.scheduler.now_s)
    try:
        yield
        _end_doubts(process, request, body)
        world.confirmed[write] -= has_asked
    except StatusError as error:
        world.confirmed[write] -= has_asked and error.code < 500
        if reservation:
            world.reservations.pop(reservation, None)
        if error.code == 504 and (uid := _uid_of_pod(request, body)) and process.name not in world.nodes:
            world.doubts.append(Doubt(process, (request.verb, request.subresource), uid, decided_s))
        elif error.code in (404, 409):
            _end_doubts(process, request, body)
        raise


def _uid_of_pod(request: Request, body: Document) -> str | None:
    if request.resource != "pods" or not request.name or not isinstance(body, dict):
        return None
    return field(body, "preconditions.uid") or field(body, "metadata.uid")


def _end_doubts(process: Process, request: Request, body: Document) -> None:
    """A write has a known outcome, so its earlier copies can change nothing any more."""
    known = (process, (request.verb, request.subresource), _uid_of_pod(request, body))
    for doubt in process.world.doubts:
        if (doubt.sender, doubt.write, doubt.uid) == known:
            doubt.end_s = min(doubt.end_s, process.world.scheduler.now_s)


@contextlib.contextmanager
def noting(process: Process, request: Request) -> Iterator[None]:
    """Note what a component learns from a read, which the block sends. A failure or a cached response says nothing."""
    try:
        yield
    except StatusError as error:
        if error.code in (404, 405):
            _note_answer(process, request)
        elif request.verb == "list" and error.reason not in _OVERLOADED:
            (INQUIRY.get() or Inquiry()).unlistable.add(request.resource)
        raise
    _note_answer(process, request)


def _note_answer(process: Process, request: Request) -> None:
    if not request.query.get("resourceVersion"):
        process.world.last_reads[process.name, request.name] = process.world.history.revision
        (INQUIRY.get() or Inquiry()).answered.append(request)
        HAS_ASKED.set(True)


def _check_leader(process: Process, request: Request) -> None:
    world = process.world
    lease = world.history.now.get("Lease", process.lease, "kube-system")
    is_deposed = lease and lease["spec.holderIdentity"] != process.identity
    if is_deposed and not world.may_be_unaware(process.host):
        world.fail("only a leader writes", f"{describe(process.name, request)} without its Lease", lease)


def _check_preconditions(process: Process, request: Request, body: Document) -> None:
    if request.verb == "create" and request.subresource != "binding":
        return
    preconditions = body.get("preconditions") or body.get("metadata") or {}
    if preconditions.get("resourceVersion"):
        return
    write = describe(process.name, request)
    if request.verb == "delete" and (INQUIRY.get() or Inquiry()).controller in _DELETING_BY_VERSION:
        process.world.fail("a late write undoes no newer one", f"{write} without a version")
    if not preconditions.get("uid") and (request.verb == "delete" or request.resource not in _OF_MACHINES):
        process.world.fail("a late write spares a namesake", f"{write} without its uid")
    for path in (*_DERIVED.get(request.resource, ()), *(_LISTS if request.content_type == MERGE_PATCH else ())):
        parent, _, name = path.rpartition(".")
        if name in ((field(body, parent) or {}) if parent else body):
            process.world.fail("a late write undoes no newer one", f"{write}, and sets {path} without a version")


def _reserve(process: Process, request: Request, body: Document) -> tuple[Process, str, str] | None:
    """A scheduler counts a volume as taken from its choice on, unless the write of that choice fails."""
    if request.resource != "persistentvolumes" or process.host.component != "scheduler":
        return None
    reservation, claim = (process, request.name, body["metadata"]["resourceVersion"]), field(body, "spec.claimRef.uid")
    if process.world.reservations.setdefault(reservation, claim) != claim:
        process.world.fail("a volume is given out once", f"{process.name} chooses {request.name} for a second claim")
    return reservation
