"""Decides which pod a replaced container has, and where its files are. It writes nothing."""

import os
import re
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from itertools import product
from pathlib import Path

import msgspec

from minik8s.api.core_v1 import Container, Pod, Volume
from minik8s.api.documents import Document
from minik8s.node.kubelet.volumes.volumes import sub_path_of
from minik8s.tools.install.dockerfile import ImageContent
from minik8s.tools.install.installation_plan import ReplacedContainer

ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
SERVING_CERTS = Path("/tmp/k8s-webhook-server")  # noqa: S108 - controller-runtime's default, which some operators fill
# It matches LICENSE or .gitignore, but no script.
_IRRELEVANT_FILE = re.compile(r"(?i)(?!.*\.(py|js)$)(licen[sc]e|notice|readme|\.git)")
_PATH_FLAG = re.compile(r"(?i)(dir|directory|folder|location|root|path|(?<!pro)file|config)s?$")  # --cert-dir
_LEADER_ELECTION = re.compile(r"(--leader-elect|--enable-leader-election)(=true)?")


def single_container_pod(workload: Document, replaced: ReplacedContainer, metadata: Document) -> tuple[Pod, Container]:
    """Return the pod of a workload with only the replaced container and its volumes.

    `metadata` is that of the simulated pod that stands for the program, if there is one.
    """
    template = workload["spec"]["template"]
    container = next(container for container in template["spec"]["containers"] if container["name"] == replaced.name)
    mounted = {mount["name"] for mount in container.get("volumeMounts") or ()}
    spec = template["spec"] | {
        "containers": [container],
        "initContainers": [],
        "volumes": [volume for volume in template["spec"].get("volumes") or () if volume["name"] in mounted],
        "serviceAccountName": replaced.service_account,
        "nodeName": "node-0",
        "securityContext": {},  # The program runs as the user who starts it.
    }
    identity = {"name": f"{replaced.workload}-0", "namespace": replaced.namespace}
    document = {"metadata": template["metadata"] | identity | metadata, "spec": spec}
    pod = msgspec.json.decode(msgspec.json.encode(document), type=Pod)
    return pod, pod.spec.containers[0]


def is_volume_from_api_objects(volume: Volume) -> bool:
    """Whether the files of a volume are made of API objects. All others are empty directories."""
    return bool(volume.configMap or volume.secret or volume.downwardAPI or volume.projected)


def host_paths_by_mount(
    pod: Pod, container: Container, variables: Mapping[str, str], volumes: Path, needed: Collection[Path]
) -> dict[Path, Path]:
    """Return the paths in a container, each with its place below `volumes`, which has a directory for each volume.

    An empty directory is left out if it would hide one of the `needed` paths of this machine. Raises VolumeError.
    """
    from_api_objects = {volume.name for volume in pod.spec.volumes or () if is_volume_from_api_objects(volume)}
    paths = {}
    for mount in container.volumeMounts or ():
        if mount.name in from_api_objects or not any(path.is_relative_to(mount.mountPath) for path in needed):
            paths[_path_in_container(mount.mountPath)] = volumes / mount.name / sub_path_of(mount, variables)
    return paths


def read_only_paths(pod: Pod, container: Container) -> set[Path]:
    """Return the paths that a container cannot write. Volumes of API objects are always among them."""
    from_api_objects = {volume.name for volume in pod.spec.volumes or () if is_volume_from_api_objects(volume)}
    mounts = [mount for mount in container.volumeMounts or () if mount.readOnly or mount.name in from_api_objects]
    return {ACCOUNT} | {_path_in_container(mount.mountPath) for mount in mounts}


def image_mounts(
    image: ImageContent, volumes: Collection[Path], directory: Path, command: Sequence[str] = ()
) -> dict[Path, Path]:
    """Return the paths of an image's files, each with its source. They hide neither files of the machine nor volumes.

    The program runs in `directory`, so the files of the image's working directory appear there, too. Likewise, the
    files around a script of the `command` appear around its original.
    """
    folders = [("/", Path("/")), (image.working_directory, directory), *_script_folders(image, directory, command)]
    copies = []
    for folder, target in folders:
        copies += [(target / inner, source) for inner, source in reversed([*image.copies_at(folder)])]
    mounts: dict[Path, Path] = {}
    # The inner ones come first. Their mount points must not be created in a directory of the repository.
    for target, source in sorted(_split_shared_directories(copies), key=lambda pair: -len(pair[0].parts)):
        mounts |= dict(_free_targets(target, source, [*volumes, *mounts]))
    return mounts


def _script_folders(image: ImageContent, directory: Path, command: Sequence[str]) -> Iterator[tuple[str, Path]]:
    """Yield the image's folders above each script, each with the folder that is as far above it in the repository."""
    scripts = [(directory / word).resolve() for word in command if word.endswith((".py", ".js"))]
    for script, (target, source) in product(scripts, image.files):
        if script.is_relative_to(directory) and script.is_relative_to(source):
            folder = Path(target, script.relative_to(source)).parent
            for original in script.parents:
                yield str(folder), original
                is_top_folder = len(folder.parts) <= 2  # such as /app
                if original == directory or is_top_folder:
                    break
                folder = folder.parent


def _split_shared_directories(copies: Sequence[tuple[Path, Path]]) -> Sequence[tuple[Path, Path]]:
    """Return pairs of a target and its source, in the same order. A directory that other copies add to is replaced by
    its entries, because mounts cannot be merged."""
    copies = [*dict.fromkeys(copies)]
    copies_below = Counter[Path]()  # how many copies go to a path, or below it
    for target, _ in copies:
        copies_below.update([target, *target.parents])
    merged = []
    for target, source in copies:
        if copies_below[target] > 1 and source.is_dir():
            merged += _entries(target, source)
        else:
            merged.append((target, source))
    return copies if merged == copies else _split_shared_directories(merged)


def _entries(target: Path, source: Path) -> list[tuple[Path, Path]]:
    return [(target / entry.name, entry) for entry in sorted(source.iterdir()) if not entry.is_symlink()]


def _free_targets(target: Path, source: Path, taken: Collection[Path]) -> Iterator[tuple[Path, Path]]:
    """Yield a target with its source if nothing is there yet. If a directory is, try the same with each entry."""
    is_below_taken = any(map(target.is_relative_to, taken))
    if is_below_taken or _IRRELEVANT_FILE.match(source.name) or target.resolve() == source.resolve():
        return
    is_occupied = os.path.lexists(target) or any(path.is_relative_to(target) for path in taken)
    if not is_occupied:
        yield target, source
    elif source.is_dir() and not os.path.isfile(target):  # noqa: PTH113 - pathlib raises PermissionError
        for inner, entry in _entries(target, source):
            yield from _free_targets(inner, entry, taken)


def _path_in_container(text: str) -> Path:
    return Path(os.path.normpath(Path("/", text)))


def with_absolute_path(text: str, working_directory: str, places: Mapping[Path, Path]) -> str:
    """Return an argument or variable with the absolute path in place of a relative one that leads into a volume.

    The program runs in the repository, and not in the container's working directory. A plain word may be a subcommand,
    so it only counts as a path after a flag such as `--config-dir`.
    """
    flag, equals, value = text.rpartition("=")
    is_path = re.search("[./]", value) or (value and _PATH_FLAG.search(flag))
    if not is_path or value.startswith(("/", "-")) or os.path.lexists(value):
        return text
    path = _path_in_container(str(Path(working_directory, value)))
    sources = (
        source / path.relative_to(mount_path)
        for mount_path, source in places.items()
        if path.is_relative_to(mount_path)
    )
    return f"{flag}{equals}{path}" if any(map(os.path.exists, sources)) else text


def replace_mount_paths(text: str, places: Mapping[Path, Path]) -> str:
    """Return an argument or variable with the place of a mounted path, for a program that has no mounts."""
    flag, equals, value = text.rpartition("=")
    for path in sorted(places, reverse=True):  # Inner mounts come before the outer ones that contain them.
        if Path(value).is_relative_to(path):
            return f"{flag}{equals}{places[path] / Path(value).relative_to(path)}"
    return text


def without_leader_election(command: Iterable[str]) -> Sequence[str]:
    """Turn off the leader election of controller-runtime, which reads its namespace from a mounted file."""
    return [f"{match[1]}=false" if (match := _LEADER_ELECTION.fullmatch(word)) else word for word in command]
