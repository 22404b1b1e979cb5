"""The goals of claims, volumes, attachments and snapshots, and the causes for which their finalizers may stay."""

from tests.sim.cluster.objects import Object, State, claim_names
from tests.sim.cluster.world import World


def claim_is_bound(world: World, state: State, claim: Object) -> str | None:
    if volume := state.volume_of(claim):
        return None if claim["status.phase"] == volume["status.phase"] == "Bound" else "does not finish its binding"
    if claim["status.phase"] == "Bound":
        return "is bound to a volume that it has lost"
    if claim["spec.dataSource"] or claim["spec.volumeName"] or claim["spec.storageClassName"] == "local":
        return None
    free = [
        volume for volume in state.all("PersistentVolume") if not volume["spec.claimRef"] and not volume.is_deleting
    ]
    is_offered = any((volume["spec.storageClassName"] or "") == claim["spec.storageClassName"] for volume in free)
    was_deleted = any(volume.name == f"pvc-{claim.uid}" for volume in state.all("PersistentVolume"))
    return "is not bound" if is_offered or (claim["spec.storageClassName"] == "disks" and not was_deleted) else None


def volume_is_reclaimed(world: World, state: State, volume: Object) -> str | None:
    uid = volume["spec.claimRef.uid"]
    if not uid:
        return None if volume["status.phase"] == "Available" else "is not available"
    if claim := next((claim for claim in state.all("PersistentVolumeClaim") if claim.uid == uid), None):
        return None if claim["spec.volumeName"] == volume.name else "stays reserved for a claim with another volume"
    if volume["status.phase"] not in ("Released", "Failed"):
        return "is not released"
    return (
        "is not deleted"
        if volume["spec.persistentVolumeReclaimPolicy"] == "Delete" and not is_attached(state, volume)
        else None
    )


def attachment_is_needed(world: World, state: State, attachment: Object) -> str | None:
    node = attachment["spec.nodeName"]
    return (
        None
        if any(map(claim_names, state.pods_on(node))) or not world.serves(node)
        else "stays although no pod on its node has a volume"
    )


def snapshot_is_taken(world: World, state: State, snapshot: Object) -> str | None:
    claim = state.get("PersistentVolumeClaim", snapshot["spec.source.persistentVolumeClaimName"], snapshot.namespace)
    is_possible = claim and not claim.is_deleting and state.volume_of(claim)
    return "is not taken" if is_possible and not snapshot["status.readyToUse"] else None


def is_attached(state: State, volume: Object) -> bool:
    return any(obj["spec.source.persistentVolumeName"] == volume.name for obj in state.all("VolumeAttachment"))


def waits_for_attacher(state: State, obj: Object) -> bool:
    """As upstream, the attacher needs the PersistentVolume of an attachment to detach it."""
    if obj.kind == "PersistentVolume":
        return is_attached(state, obj)
    message = obj["status.detachError.message"] or ""
    return "persistentvolume" in message


def is_copied(state: State, source: Object) -> bool:
    """Whether a claim or a snapshot that is not ready names this one as its source."""
    claims = [claim for claim in state.all("PersistentVolumeClaim") if claim["status.phase"] == "Pending"]
    return any(claim["spec.dataSource.name"] == source.name for claim in claims)


def awaits_snapshot(state: State, claim: Object) -> bool:
    snapshots = [snapshot for snapshot in state.all("VolumeSnapshot") if not snapshot["status.readyToUse"]]
    return any(snapshot["spec.source.persistentVolumeClaimName"] == claim.name for snapshot in snapshots)


def waits_for_volume(world: World, state: State, pod: Object) -> bool:
    """Whether a pod that has a node cannot start, as a volume is missing, or is attached to another node."""
    for name in claim_names(pod):
        claim = state.get("PersistentVolumeClaim", name, pod.namespace)
        volume = state.volume_of(claim)
        if volume is None or volume.is_deleting or claim.is_deleting or claim["status.phase"] != "Bound":
            return True
        is_elsewhere = world.driver.attached[volume["spec.csi.volumeHandle"]] - {pod["spec.nodeName"]}
        if is_elsewhere or world.was_forced("PersistentVolume", "PersistentVolumeClaim"):
            return True
    return False


def volumes_are_reported(world: World, state: State, node: Object) -> str | None:
    mounted = {handle for (host, _), handle in world.driver.mounts.items() if host == node.name}
    in_use = {name.rpartition("^")[2] for name in node["status.volumesInUse"] or ()}
    if not world.serves(node.name):
        return None
    if mounted - in_use:
        return "does not report a mounted volume as in use"
    if (in_use or node["status.volumesAttached"]) and not any(map(claim_names, state.pods_on(node.name))):
        is_stuck = any(attachment.is_deleting for attachment in state.all("VolumeAttachment"))
        return None if is_stuck and not in_use else "keeps a volume that no pod needs"
    has_attachment = any(attachment["spec.nodeName"] == node.name for attachment in state.all("VolumeAttachment"))
    is_leaked = not has_attachment and any(node.name in nodes for nodes in world.driver.attached.values())
    return "has a volume without a VolumeAttachment" if is_leaked and not world.driver.doubtful else None
