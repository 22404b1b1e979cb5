"""The rules and goals of ResourceClaims: a device is given out once, stays with its pods, and is free after them."""

from tests.sim.cluster.history import Change
from tests.sim.cluster.objects import DEVICES, Object, State, is_finished
from tests.sim.cluster.views import may_be_reordered
from tests.sim.cluster.world import World

PROTECTION = "resource.kubernetes.io/delete-protection"


def check_claim(world: World, change: Change) -> None:
    claim, state = change.after, world.history.now
    if not change.writer.is_component:
        return
    if change.before is None:
        _check_creation(world, change)
        return
    is_left = consumers(change.before) and not consumers(claim) and change.writer.component == "controllers"
    if is_left and _device(claim) and PROTECTION in claim.finalizers:
        world.fail("a device is free after its pods", f"{change.writer.host} leaves {claim} its device", claim)
    if _device(claim) and not _device(change.before):
        world.scheduler.reach("an allocated device")
        if not any(PROTECTION in other.obj.finalizers for other in _changes(world, claim)):
            world.fail("a device stays with its pod", f"{claim} gets a device before its finalizer", claim)
        rivals = [other for other in state.all(claim.kind) if _device(other) == _device(claim)]
        if len(rivals) > 1 and not may_be_reordered(world.history, "scheduler", change.at_s):
            world.fail("a device is given out once", f"{claim} gets {_device(claim)}", *rivals)
    dropped = consumers(change.before) - (consumers(claim) if _device(claim) else set())
    for pod in state.all("Pod"):
        is_running = pod.uid in dropped and pod["spec.nodeName"] and not is_finished(pod)
        if is_running and not may_be_reordered(world.history, "scheduler", change.at_s):
            world.fail("a device stays with its pod", f"{change.writer.host} takes {claim} from {pod}", claim, pod)


def _check_creation(world: World, change: Change) -> None:
    pod = world.history.now.owner(change.after, change.after.controller)
    claims = world.history.now.controlled("ResourceClaim", pod) if pod else []
    untouched = [claim for claim in claims if all(other.writer.is_component for other in _changes(world, claim))]
    is_late = may_be_reordered(world.history, "controllers", change.at_s)
    if sum(not claim.is_deleting for claim in untouched) > 1 and not is_late:
        world.fail("a device is given out once", f"{pod} gets a second claim from its template", pod, *claims)


def _changes(world: World, claim: Object) -> list[Change]:
    return [change for change in world.history.changes_of(claim.kind, claim.name) if change.obj.uid == claim.uid]


def check_binding(world: World, change: Change) -> None:
    pod = change.obj
    if change.writer.subresource != "binding" or not pod["spec.resourceClaims"]:
        return
    if not any(pod.uid in consumers(other.obj) for other in world.history.changes_of("ResourceClaim")):
        world.fail("a device stays with its pod", f"{change.writer.host} binds {pod} without its device", pod)


def can_have(state: State, pod: Object) -> bool:
    """Whether the claim of a pod has a device, or can get one."""
    if not pod["spec.resourceClaims"]:
        return True
    claim, taken = _claim_of(state, pod), set(map(_device, state.all("ResourceClaim")))
    return claim is not None and not claim.is_deleting and bool(_device(claim) or set(DEVICES) - taken)


def is_waiting(state: State, pod: Object) -> bool:
    """Whether a pod cannot start, as a user has taken its claim away."""
    claim = _claim_of(state, pod) if pod["spec.resourceClaims"] else None
    return bool(pod["spec.resourceClaims"]) and (claim is None or pod.uid not in consumers(claim))


def claim_is_made(world: World, state: State, pod: Object) -> str | None:
    wanted = pod["spec.resourceClaims"]
    is_missing = wanted and "resourceClaimTemplateName" in wanted[0] and _claim_of(state, pod) is None
    return "gets no claim from its template" if is_missing and not is_finished(pod) else None


def claim_is_released(world: World, state: State, claim: Object) -> str | None:
    living = {pod.uid for pod in state.all("Pod") if not is_done(pod)}
    if consumers(claim) - living:
        return "stays reserved for a pod that has ended"
    pod = state.owner(claim, claim.controller)
    return "outlives its pod" if pod and is_done(pod) and not claim.is_deleting else None


def is_done(pod: Object) -> bool:
    return is_finished(pod) or (pod.is_deleting and not pod["spec.nodeName"])


def consumers(claim: Object) -> set[str]:
    return {consumer["uid"] for consumer in claim["status.reservedFor"] or ()}


def _device(claim: Object) -> str | None:
    results = claim["status.allocation.devices.results"]
    return results[0]["device"] if results else None


def _claim_of(state: State, pod: Object) -> Object | None:
    source = (pod["status.resourceClaimStatuses"] or pod["spec.resourceClaims"])[0]
    return state.get("ResourceClaim", source.get("resourceClaimName"), pod.namespace)
