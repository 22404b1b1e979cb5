"""Words the events about PersistentVolumes that have the same path, or files on several nodes. Pure."""

from collections.abc import Iterator, Sequence

from minik8s.client.events import NORMAL, WARNING
from minik8s.node.kubelet.volumes.shared_host_paths import HostPathPlace
from minik8s.node.kubelet.volumes.volume_placement import PathVolume, Sharing, ask_to_share

_NAMES_MAX = 5  # in one message


def sharing_events(volume: PathVolume, place: HostPathPlace) -> Iterator[tuple[str, str, str]]:
    """Yields the type, reason and message of each event for a pod that gets a volume at `place`."""
    if place.other_copies:
        yield WARNING, "HostPathDiverged", _diverged_message(volume, place)
    if place.former_copy:
        message = f'The files of the hostPath "{volume.path}" are in {place.path}, but this pod has had the empty '
        yield (
            WARNING,
            "HostPathDiverged",
            f"{message}directory {place.former_copy}. Containers get them when they start",
        )
    for hidden in place.unclaimed_copies:
        message = f'The hostPath "{volume.path}" is empty. If the files in {hidden} belong to it, copy them to '
        yield WARNING, "HostPathHidden", f"{message}{place.path}"

    subject = f'The volume "{volume.name}" at "{volume.path}"'
    for former in place.taken_over:
        type_, state = (WARNING, "released") if former.is_released else (NORMAL, "deleted")
        message = f'{subject} takes over the files in {place.path}, which the {state} volume "{former.name}" at '
        yield type_, "HostPathTakenOver", f'{message}"{former.path}" has left'
    if place.copies_of_other_nodes:
        message = f"{subject} has a nodeAffinity, so this node does not get the files in "
        yield NORMAL, "HostPathOnOtherNodes", message + ", ".join(map(str, place.copies_of_other_nodes))
    if place.doubtful_copies:
        message = f"{subject} stays in {place.path}. The files in {', '.join(map(str, place.doubtful_copies))} are "
        message += "taken for those of other volumes, as earlier releases have not recorded whose they are"
        yield NORMAL, "HostPathOnOtherNodes", message
    if shared := _volumes_with(Sharing.SHARED, place):
        message = f"{subject} shares its files in {place.path} with {_describe_volumes(shared)}"
        if any(other.has_affinity for other in shared):  # Its nodes can be those of another machine.
            message += ", wherever both are used on this machine"
        if all(ask_to_share(volume, other) for other in shared):
            yield NORMAL, "HostPathShared", message
        else:
            yield WARNING, "HostPathShared", f"{message}. To keep their data apart, give each volume its own path"
    if apart := _volumes_with(Sharing.APART, place):
        message = f"{subject} shares no files with {_describe_volumes(apart)}, because their directories differ"
        yield NORMAL, "HostPathNotShared", message
    if undecided := _volumes_with(Sharing.UNDECIDED, place):
        message = f"{subject} can share files with {_describe_volumes(undecided)}. The next pod that mounts such a "
        yield NORMAL, "HostPathMayBeShared", f"{message}volume has an event that says whether they do"


def _volumes_with(sharing: Sharing, place: HostPathPlace) -> list[PathVolume]:
    volumes = [volume for volume, its_sharing in place.other_volumes.items() if its_sharing is sharing]
    return sorted(volumes, key=lambda volume: volume.name)


def _describe_volumes(volumes: Sequence[PathVolume]) -> str:
    text = ", ".join(f'the volume "{volume.name}" at "{volume.path}"' for volume in volumes[:_NAMES_MAX])
    return f"{text} and {len(volumes) - _NAMES_MAX} more" if len(volumes) > _NAMES_MAX else text


def _diverged_message(volume: PathVolume, place: HostPathPlace) -> str:
    others = ", ".join(map(str, place.other_copies))
    facts = (
        f'Several nodes have files for the hostPath "{volume.path}". This pod gets those in {place.path}, and not '
        f"those in {others}"
    )
    if place.other_volumes:
        return f"{facts}. These directories can also hold the data of {_describe_volumes(list(place.other_volumes))}"
    return (
        f"{facts}. To give all nodes the same files, stop the volume's pods, keep one of these directories, and "
        "rename the others"
    )
