"""The rule that whatever a component destroys had a reason in the store, which applied to that uid.

The reason must have held since the component can have confirmed it: a moment ago, unless a fault has delayed its
requests. A watch that lags is no excuse. Only the pods of a workload are counted in a cache, as upstream does.
"""

import math
from collections.abc import Iterator, Sequence
from functools import partial

from minik8s.control.controllers.shared.builtin_kinds import KINDS
from tests.sim.cluster import devices
from tests.sim.cluster.api.calls import Inquiry
from tests.sim.cluster.history import Change
from tests.sim.cluster.objects import Object, begins_deletion
from tests.sim.cluster.reasons import (
    ACCOUNT_UID,
    ACTIONS,
    CERTAIN,
    DELETIONS,
    FINALIZERS,
    SOURCES,
    Reason,
    cases,
    dropped_owners,
)
from tests.sim.cluster.views import earliest_cached_s
from tests.sim.cluster.world import World

_READ_S = 0.7  # from a read at the server to its write
_CATCH_UP_S = 12.0  # the same if the component waits for its caches
_CONFIRMED_BY_CACHES = ("VolumeAttachment", "VolumeSnapshotContent", "PersistentVolume")
_BY_CACHE = "nothing is destroyed on the word of a cache"
_FOREGROUND = "foregroundDeletion"
_OF_COLLECTOR = ("orphan", _FOREGROUND)
_MEMBERS = ("Pod", "ReplicaSet", "ControllerRevision")  # that workloads adopt and release


def check_reasons(world: World, change: Change) -> None:
    before, after = change.before, change.after
    if before is None or not change.writer.is_component:
        return
    require = partial(_require_reason, world, change)
    by_caches_s = _confirmation_by_caches_s(world, change.writer.host)
    if begins_deletion(before, after):
        is_by_caches = before.kind in _CONFIRMED_BY_CACHES or change.writer.component == "scheduler"
        require("deletes", by_caches_s if is_by_caches else _READ_S, *DELETIONS.get(before.kind, ()))
    if _ends_grace(change) and any(before.uid in node.running.values() for node in world.nodes.values()):
        require("removes at once", math.inf)
    for finalizer in _removed_finalizers(change):
        work_s = _CATCH_UP_S if finalizer in _OF_COLLECTOR else by_caches_s
        require(f"removes {finalizer} from", work_s, FINALIZERS.get(finalizer, lambda case: False))
    if change.writer.call and (inquiry := change.writer.call.inquiry) and inquiry.controller == "garbage":
        _check_collector(world, change, inquiry)
    if before.kind == "Namespace" and before["spec.finalizers"] and not (after and after["spec.finalizers"]):
        require("finalizes", _CATCH_UP_S)
    for action in _preparations(change) if after else ():
        require(action, _READ_S)


def _check_collector(world: World, change: Change, inquiry: Inquiry) -> None:
    """An owner loses its finalizer after a look at each kind. A foreground deletion is passed on to dependents."""
    victim, host = change.before, change.writer.host
    if not set(_OF_COLLECTOR).isdisjoint(_removed_finalizers(change)):
        builtin = {kind.plural for kind in KINDS}.intersection(world.theme.resources)
        listed = {*inquiry.unlistable, *(request.resource for request in inquiry.answered)}
        deleted_at = _deletion_revision(world, victim)
        for informer in inquiry.cached:
            kind = informer.kind
            may_have_dependents = kind.plural in builtin and (kind.namespaced or not victim.namespace)
            if may_have_dependents and informer.revision < deleted_at and kind.plural not in listed:
                world.fail(_BY_CACHE, f"{host} lets {victim} go, and has not asked for {kind.plural}", victim)
    if begins_deletion(victim, change.after) and not (change.after and _FOREGROUND in change.after.finalizers):
        owners = filter(None, (world.history.now.owner(victim, reference) for reference in victim.owners))
        is_awaited = any(_FOREGROUND in owner.finalizers and owner.kind != "Widget" for owner in owners)
        if is_awaited and not world.is_restored(victim) and _has_cached_dependents(world, victim, inquiry):
            world.fail("an owner goes after its dependents", f"{host} deletes {victim} in the background", victim)


def _deletion_revision(world: World, owner: Object) -> int:
    """Return since when an owner is being deleted with its present finalizers. Other writes need no new look."""
    revision = owner.revision
    for change in reversed(world.history.changes_of(owner.kind)):
        version = change.after
        if version and version.uid == owner.uid and version.revision < revision:
            if not version.is_deleting or version["metadata.finalizers"] != owner["metadata.finalizers"]:
                break
            revision = version.revision
    return revision


def _has_cached_dependents(world: World, owner: Object, inquiry: Inquiry) -> bool:
    revisions = {informer.kind.name: revision for informer, revision in inquiry.cached.items()}
    return any(obj.revision <= revisions.get(obj.kind, 0) for obj, _ in world.history.now.references_to(owner))


def _preparations(change: Change) -> Iterator[str]:
    """Yield those actions of an update that destroy nothing yet, but let other components do so."""
    before, after = change.before, change.after
    if before.kind in _MEMBERS and before.controller and not after.controller:
        yield "takes the controller from"
    elif dropped_owners(change) and change.writer.component == "controllers" and before.kind != "PersistentVolumeClaim":
        yield "takes an owner from"
    if before.kind == "Secret" and _account_uid(after) not in (None, _account_uid(before)):
        yield "gives an account to"
    if after.controller and after.controller["uid"] not in [owner["uid"] for owner in before.owners]:
        if before.kind in _MEMBERS:
            yield "adopts"
        elif before.kind == "PersistentVolumeClaim":
            yield "gives an owner to"
    if devices.consumers(before) - devices.consumers(after) and change.writer.component == "controllers":
        yield "takes a reservation from"
    if before.kind == "Node" and (before.condition("Ready"), after.condition("Ready")) == ("True", "Unknown"):
        yield "gives up"
    if before["status.phase"] not in ("Released", "Failed") and after["status.phase"] == "Released":
        yield "releases"


def _require_reason(world: World, change: Change, action: str, work_s: float, *further: Reason) -> None:
    """Require that a reason has held. If it can cease outside of the victim, the writer must have asked the server."""
    victim, host, history = change.before, change.writer.host, world.history
    world.scheduler.reach(f"a component {action} a {victim.kind}")
    since_s = history.earliest_read_s(host, work_s)
    if victim.kind == "Pod" and host in world.hosts:
        since_s = min(since_s, world.doubted_since_s(change.writer, victim) - work_s)
    has_asked = world.confirmed.get((host, change.writer.verb, victim.name), True)
    if earliest_cached_s(history, host, change.at_s) <= history.restored_s:  # What could never cease has done so.
        since_s = min(since_s, history.restored_s - _CATCH_UP_S)
    reasons, write = (*ACTIONS.get(action, ()), *further), f"{host} {action} {victim}"
    if not _has_held(world, change, since_s, reasons):
        world.fail("nothing is destroyed without a reason", write, victim)
    known = [reason for reason in reasons if reason in CERTAIN or (has_asked and _is_confirmed(world, change, reason))]
    if len(known) < len(reasons) and not _has_held(world, change, since_s, known):
        world.fail(_BY_CACHE, f"{write}, and has not asked", victim)


def _is_confirmed(world: World, change: Change, reason: Reason) -> bool:
    """Whether the reconcile has read the reason's resources from the server, after it listed what it deletes."""
    call = change.writer.call
    if reason not in SOURCES or not call or not call.inquiry:
        return True
    asked = set()
    for request in call.earlier_reads:
        if (request.verb, request.resource) == ("list", call.request.resource) and call.request.verb == "delete":
            asked.clear()
        asked.add(request.resource)
    return asked.issuperset(SOURCES[reason](world))


def _account_uid(secret: Object) -> str | None:
    return (secret["metadata.annotations"] or {}).get(ACCOUNT_UID)


def _has_held(world: World, change: Change, since_s: float, reasons: Sequence[Reason]) -> bool:
    return any(reason(case) for case in cases(world, change, since_s) for reason in reasons)


def _confirmation_by_caches_s(world: World, host: str) -> float:
    """Caches that are held back confirm nothing, but those that were slow may have kept the others waiting."""
    has_lag_ended = any(0 <= world.scheduler.now_s - lag.end_s < _CATCH_UP_S for lag in world.history.lags)
    is_slow = any(lag.host == host and lag.delay_s < math.inf for lag in world.weather.lags)
    return _CATCH_UP_S if has_lag_ended or is_slow or host.startswith("storage") else _READ_S


def _ends_grace(change: Change) -> bool:
    grace = "metadata.deletionGracePeriodSeconds"
    return change.before.kind == "Pod" and change.before[grace] != 0 and (not change.after or change.after[grace] == 0)


def _removed_finalizers(change: Change) -> list[str]:
    """A deletion chooses among the garbage collector's finalizers anew."""
    left = change.after.finalizers if change.after else ()
    chosen = _OF_COLLECTOR if change.writer.verb == "delete" else ()
    return [name for name in change.before.finalizers if name not in left and name not in chosen]
