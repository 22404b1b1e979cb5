"""Relates the paths in the errors of a container to its volumes, and checks its mounts against their sources. Pure."""

import posixpath
import re
import stat
from collections.abc import Callable, Sequence

from minik8s.api.documents import Document, all_items, annotations_of, containers_of, name_of
from minik8s.api.volumes.volume_matching import LOCAL_DIRECTORY, PROVISIONED_BY
from minik8s.tools.why.answers.diagnosis import Diagnosis, correction_diagnosis, hint_diagnosis
from minik8s.tools.why.objects.near_misses import NearMiss, meant_or_only, nearest_name, related_name
from minik8s.tools.why.objects.spec_edits import APPEND, REMOVE, FieldEdit, Path
from minik8s.tools.why.programs.container_settings import ContainerContext, ContainerMount
from minik8s.tools.why.references.reference_checks import keys_of, value_of
from minik8s.tools.why.storage.volume_claims import bound_volumes_of

_PATH = re.compile(r"(?<![\w/:.~$-])/[\w.@+-][\w.@+/-]*")  # /etc/app/app.yaml, but not the path of a URL
_FILE = re.compile(r"(?<![\w/.-])(?:\./[\w./-]+|[\w-][\w./-]*\.[a-z]{2,10})(?![\w/(])")  # ./run, or conf/app.yaml
_SOURCE = re.compile(r"^/\S*(bin/[\w.]+|\.sh): (?=.*: )|/[\w./-]+:( line | )?\d+\b|.*(host not found|on socket).*")
"""Where an error has happened, such as `/bin/sh: ` or `/app/main.py:17`, as opposed to the file that it is about."""
_ROOTFS = re.compile(r"/[\w./-]*/[0-9a-f]{64}/rootfs(?=/)")  # A runtime names a container's files from outside.
_GROUP_MAY_READ = "group or world access"  # PostgreSQL and libpq accept 0640 for a key that belongs to root.
_BEYOND_GROUP_READ = stat.S_IWGRP | stat.S_IXGRP | stat.S_IRWXO
_DATA_VOLUMES = ("persistentVolumeClaim", "configMap", "secret")


def diagnose_paths(container: ContainerContext) -> Diagnosis | None:
    """Returns what the volumes of a container have to do with a path in one of its errors."""
    for line in container.failures:
        for pattern, explain in _ERRORS:
            if re.search(pattern, line, re.IGNORECASE):
                for path in _paths_in(line, container):
                    if diagnosis := explain(path, container):
                        return diagnosis
    return _diagnose_working_directory(container)


def _diagnose_working_directory(container: ContainerContext) -> Diagnosis | None:
    """Returns a hint for an error without an absolute path. A database names its files from its data directory."""
    mounts = [mount for mount in container.mounts if not mount.options]
    if len(mounts) != 1 or any(_PATH.search(_SOURCE.sub("", line)) for line in container.failures):
        return None
    diagnosis = None
    if container.reports("read-?only file"):
        diagnosis = _explain_read_only(mounts[0].path, container)
    elif container.reports("(open|creat|writ).*permission denied"):
        diagnosis = _explain_denied(mounts[0].path, container)
    return diagnosis.as_hint() if diagnosis else None


def diagnose_mounts(container: ContainerContext) -> Diagnosis | None:
    """Returns the first mount whose subPath names no file of its ConfigMap or Secret."""
    for mount in container.mounts:
        name = mount.spec.get("subPath")
        if name and mount.source and not any(f"{file}/".startswith(f"{name}/") for file in mount.files):
            near = nearest_name(name, mount.files)
            meant = meant_or_only(near, mount.files)
            fix = container.change_command(FieldEdit(("volumeMounts", mount.at, "subPath"), meant)) if meant else None
            why = f"{mount.path} is an empty directory: its subPath {name} is no key of {mount.text}{near.text}"
            return correction_diagnosis(why, fix, meant=meant, otherwise="Name one of its keys.")
    return None


def diagnose_unused_volumes(container: ContainerContext) -> Diagnosis | None:
    """Returns the first volume with data that no container of the pod mounts."""
    spec = container.pod["spec"]
    containers = containers_of(container.pod)
    used = {use["name"] for use in all_items(containers, "volumeMounts") + all_items(containers, "volumeDevices")}
    for volume in spec.get("volumes") or ():
        if volume["name"] not in used and (kind := next((kind for kind in _DATA_VOLUMES if kind in volume), "")):
            why = f"no container mounts the {kind} volume {volume['name']}"
            return Diagnosis(why, advice="Add it to the volumeMounts of the container that needs it.")
    return None


def _paths_in(line: str, container: ContainerContext) -> list[str]:
    """Returns the absolute paths of a line, and what its file names can stand for."""
    line = _SOURCE.sub("", _ROOTFS.sub("", line))
    paths = _PATH.findall(line)
    directory = container.spec.get("workingDir")
    paths += [posixpath.join(directory or "/", name) for name in _FILE.findall(line) if directory or not paths]
    return [posixpath.normpath(path.rstrip(".")) for path in paths]


def _mount_of(path: str, container: ContainerContext) -> ContainerMount | None:
    return next((mount for mount in container.mounts if mount.contains(path)), None)


def _file_key(path: str, mount: ContainerMount) -> str:
    """Returns the key of the ConfigMap or Secret that is mounted at a path; "" if there is none."""
    return mount.files.get(_path_in_volume(path, mount), "")


def _path_in_volume(path: str, mount: ContainerMount) -> str:
    return posixpath.join(mount.spec.get("subPath") or "", path[len(mount.path) + 1 :]).rstrip("/")


def _file_mode(path: str, mount: ContainerMount) -> tuple[int, Path]:
    """Returns the mode of a file of a ConfigMap or Secret, and the field of the pod's spec that sets it."""
    options = ("volumes", mount.volume["name"], "secret" if "secret" in mount.volume else "configMap")
    for index, item in enumerate(mount.options.get("items") or ()):
        if item["path"] == _path_in_volume(path, mount) and item.get("mode") is not None:
            return item["mode"], (*options, "items", index, "mode")
    return mount.options.get("defaultMode", 0o644), (*options, "defaultMode")


def _explain_missing(path: str, container: ContainerContext) -> Diagnosis | None:
    mount = _mount_of(path, container)
    name = posixpath.basename(path)
    if mount and mount.source and (key := _file_key(path, mount)):
        return _explain_line_ends(path, mount, key)
    for other in container.mounts:
        if other.source and not other.spec.get("subPath") and name in other.files and other.path != path:
            why = f"{path} does not exist: {other.text} puts this file at {other.path}/{name}"
            return Diagnosis(why, advice="Change the mountPath, or the path that the program reads.")
    if mount is None:
        return _explain_unmounted(path, container)
    if mount.source:
        return diagnose_mounts(container) if mount.spec.get("subPath") else _explain_missing_key(path, mount)
    return _explain_empty_volume(path, mount, container)


def _explain_empty_volume(path: str, mount: ContainerMount, container: ContainerContext) -> Diagnosis:
    """The file is missing in a volume that a program has to fill, such as an init container."""
    why = f"{path} is in {mount.text}, which is mounted at {mount.path} in place of any files of the image"
    for other in _other_containers(container):
        their_mounts = _mounts_of_volume(mount.volume, other)
        uses_volume = any(their_mount.path in other.command_line for their_mount in their_mounts)
        if their_mounts and their_mounts[0].spec.get("subPath") != mount.spec.get("subPath"):
            why = f"{path} is in {mount.text}, but the container {other.name} mounts another subPath of it"
        elif other.field == "initContainers" and not uses_volume:
            use = f"mounts it at {their_mounts[0].path}" if their_mounts else "does not mount it"
            why += f"; the init container {other.name} {use}"
    advice = "If the file is the image's, mount the volume at another path. Otherwise, something must put it there."
    return hint_diagnosis(why, advice=advice)


def _mounts_of_volume(volume: Document, container: ContainerContext) -> list[ContainerMount]:
    return [mount for mount in container.mounts if mount.volume == volume]


def _explain_missing_index(path: str, container: ContainerContext) -> Diagnosis | None:
    if not (mount := _mount_of(path, container)):
        return None
    why = f"the server finds no index file in {mount.text}, which hides the image's files at {mount.path}"
    why += f", and only has {', '.join(list(mount.files)[:6])}" if mount.files else ""
    return Diagnosis(why, advice="Put the index file into the volume, or mount the volume at another path.")


def _explain_missing_key(path: str, mount: ContainerMount) -> Diagnosis | None:
    name = path[len(mount.path) + 1 :]
    if not name:
        return None
    why = f"{mount.text} is mounted at {mount.path}, and has no file {name}"
    if meant := related_name(name, mount.files) or related_name(name.rpartition(".")[0], mount.files):
        return Diagnosis(f"{why}, but {meant}", advice="Rename the key, or change the path that the program reads.")
    limit = " in its items" if mount.options.get("items") else ""
    why += f", only {', '.join(list(mount.files)[:6]) or 'none'}{limit}. The mount hides the image's files there"
    return Diagnosis(why, advice="If the file is the image's, mount each key with subPath. Otherwise, add the key.")


def _explain_unmounted(path: str, container: ContainerContext) -> Diagnosis | None:
    """No volume of the container has the path: another container has it, or it is mounted beside it."""
    why = f"no volume is mounted at {path}"
    for other in _other_containers(container):
        if diagnosis := _explain_path_of_other_container(path, container, other):
            return diagnosis
    directories = [posixpath.dirname(path), path]
    for mount in container.mounts:
        if any(related_name(directory, [mount.path]) for directory in directories):
            return Diagnosis(f"{why}; {mount.text} is at {mount.path}", advice="Correct the mountPath.")
    name = posixpath.basename(path)
    for variable in container.variables.values():
        if variable.key == name:
            return Diagnosis(f"{why}: it is {variable.origin}, and not a file", advice="Mount it as a volume.")
    unused = diagnose_unused_volumes(container)
    volumes = container.pod["spec"].get("volumes") or ()
    has_file = any(name in keys_of(container.source_of(volume) or {}) for volume in volumes)
    return unused.as_hint() if unused and not has_file else unused


def _explain_path_of_other_container(
    path: str, container: ContainerContext, other: ContainerContext
) -> Diagnosis | None:
    """Returns the answer if another container of the pod has a volume at the path, or names the path in its command."""
    why = f"no volume is mounted at {path}"
    directory, name = posixpath.split(path)
    if (theirs := _mount_of(path, other)) and theirs.path:
        if ours := next(iter(_mounts_of_volume(theirs.volume, container)), None):
            why += f": {ours.text} is at {theirs.path} in the container {other.name}, but at {ours.path} in this one"
            return Diagnosis(why, advice="Use the same mountPath in both.")
        fix = container.change_command(FieldEdit(("volumeMounts",), theirs.spec, APPEND))
        why += f": only the container {other.name} mounts {theirs.text} at {theirs.path}"
        return Diagnosis(why, fix, assumption="this container may use that volume")
    for theirs in other.mounts:
        if f"{theirs.path}/{name}" in other.command_line:
            ours = next(iter(_mounts_of_volume(theirs.volume, container)), None)
            why += f": the container {other.name} has this file in {theirs.text} at {theirs.path}, "
            why += f"which this one mounts at {ours.path}" if ours else "which this one does not mount"
            return Diagnosis(why, advice=f"Mount the volume at {directory}.")
    if path in other.command_line or (path.count("/") > 1 and f" {directory}" in other.command_line):
        why += f", and the container {other.name} has a file system of its own"
        return Diagnosis(why, advice="Mount one emptyDir volume at this directory in both containers.")
    return None


def _explain_line_ends(path: str, mount: ContainerMount, key: str) -> Diagnosis | None:
    if mount.source and "\r\n" in value_of(mount.source, key):
        why = f"{path} has the line ends of Windows (CRLF) in {mount.text}"
        return Diagnosis(why, advice="Convert the file with dos2unix, and create the object again.")
    return None


def _explain_directory(path: str, container: ContainerContext) -> Diagnosis | None:
    mount = _mount_of(path, container)
    if mount is None or mount.path != path:
        return None
    if not mount.source:
        why = f"{path} is a directory, because {mount.text} is mounted there. "
        why += "A subPath that it lacks is a directory too"
        return Diagnosis(why, advice="Mount the volume at the directory of the file.")
    if mount.spec.get("subPath"):
        return diagnose_mounts(container)
    name = posixpath.basename(path)
    meant = name if name in mount.files else meant_or_only(NearMiss(), mount.files)
    fix = container.change_command(FieldEdit(("volumeMounts", mount.at, "subPath"), meant)) if meant else None
    why = f"{path} is a directory with the keys of {mount.text}, because its volumeMount has no subPath"
    return Diagnosis(why, fix, "" if fix else "Name the key in subPath.", assumption=f"it should be the key {meant}")


def _explain_read_only(path: str, container: ContainerContext) -> Diagnosis | None:
    if not (mount := _mount_of(path, container)):
        if not container.security_setting("readOnlyRootFilesystem"):
            return None
        why = f"the container has readOnlyRootFilesystem, and no volume is mounted for {path}"
        return Diagnosis(why, advice="Mount an emptyDir volume at the directory in which the program writes.")
    if kind := next((kind for kind in ("configMap", "secret", "projected", "downwardAPI") if kind in mount.volume), ""):
        why = f"{path} is in {mount.text}, and a {kind} volume is always read-only"
        return Diagnosis(why, advice="Let an init container copy its files to an emptyDir volume, and mount that.")
    if mount.spec.get("readOnly"):
        fix = container.change_command(FieldEdit(("volumeMounts", mount.at, "readOnly"), action=REMOVE))
        return Diagnosis(f"{mount.text} is mounted at {mount.path} with readOnly", fix, assumption="it may write there")
    if (mount.volume.get("persistentVolumeClaim") or {}).get("readOnly"):
        return Diagnosis(f"{mount.text} uses its claim with readOnly", advice="Remove readOnly from the volume.")
    return None


def _explain_denied(path: str, container: ContainerContext) -> Diagnosis | None:
    mount = _mount_of(path, container)
    user = container.security_setting("runAsUser")
    if mount and mount.options:
        return _explain_file_mode(path, mount, container)
    is_executed = container.reports(rf"(exec:?|sh:( line)?( \d+:)?) \W*{re.escape(path)}")  # sh: 1: /run.sh
    if is_executed and path in container.command_line.split()[:3]:
        return Diagnosis(f"{path} may not be executed", advice="Give it the mode 0755, or pass it to its interpreter.")
    if mount is None:
        why = f"the container runs as the user {user} (runAsUser), and {path} belongs to the image"
        advice = "Run it as the user for whom the image was built, or mount an emptyDir volume there."
        return Diagnosis(why, advice=advice) if user and container.failures and path.count("/") > 1 else None
    identity = f"the user {user}" if user else "the user of its image"
    if "hostPath" in mount.volume:
        why = f"{path} is in a hostPath volume, which keeps its owner on the node, and the container runs as {identity}"
        return Diagnosis(why, advice="Give the directory to this user on the node. fsGroup has no effect on hostPath.")
    if container.security_setting("fsGroup") is not None or _ignores_fs_group(mount, container):
        why = f"{path} is in {mount.text}, and the container runs as {identity}. Not all volumes follow fsGroup"
        return Diagnosis(why, advice="Give the directory to this user, for example in an init container.")
    why = f"{path} is in {mount.text}, the container runs as {identity}, and the pod has no fsGroup"
    fix = container.change_pod_command(FieldEdit(("securityContext", "fsGroup"), user)) if user else None
    advice = "" if fix else "Set securityContext.fsGroup to its user's group."
    diagnosis = Diagnosis(why, fix, advice, assumption=f"all files of the pod's volumes may get the group {user}")
    return diagnosis if user else diagnosis.as_hint()


def _ignores_fs_group(mount: ContainerMount, container: ContainerContext) -> bool:
    """Whether a mount has a claim whose volume keeps its owner: a hostPath, or a directory of the default class."""
    claim_name = (mount.volume.get("persistentVolumeClaim") or {}).get("claimName")
    if not claim_name:
        return False
    for claim, volume in bound_volumes_of(container.pod, container.objects):
        if name_of(claim) == claim_name:
            return "hostPath" in volume["spec"] or annotations_of(volume).get(PROVISIONED_BY) == LOCAL_DIRECTORY
    return False


def _explain_file_mode(path: str, mount: ContainerMount, container: ContainerContext) -> Diagnosis | None:
    user = container.security_setting("runAsUser")
    if not _file_key(path, mount):
        return _explain_read_only(path, container)
    mode, field = _file_mode(path, mount)
    why = f"{path} has the mode {mode:04o} (its {field[-1]} in the volume {mount.volume['name']} is {mode} in decimal)"
    only_root_reads = not mode & stat.S_IROTH and container.security_setting("fsGroup") is None
    if only_root_reads and not user and path not in container.command_line.split()[:1]:
        advice = f"If the program does not run as root, {_group_access_text(field)}"
        return Diagnosis(f"{why}, and belongs to root", advice=advice)
    if only_root_reads and user:
        fix = container.change_pod_command(FieldEdit(("securityContext", "fsGroup"), user))
        why += f", and belongs to root. The container runs as the user {user}, and the pod has no fsGroup"
        return Diagnosis(why, fix, assumption=f"all files of the pod's volumes may get the group {user}")
    is_executed = container.reports(rf"\bexec\W+{re.escape(path)}")
    is_opened = container.reports(rf"\b(open|read|writ|creat|Errno)(?![\w./-]*(?<={re.escape(path)}))")  # not in `path`
    may_execute = mode & (stat.S_IXOTH if user else 0o111)
    if not may_execute and (is_executed or not is_opened):
        executable_mode = mode | (mode & 0o444) >> 2  # Whoever may read it may also execute it.
        fix = container.change_pod_command(FieldEdit(field, executable_mode))
        return Diagnosis(f"{why}, so it is not executable", fix, assumption="it is a program")
    return None


def _explain_open_mode(path: str, container: ContainerContext) -> Diagnosis | None:
    """The files of a Secret belong to root, so another user can only read a private one through its group."""
    if not ((mount := _mount_of(path, container)) and mount.options):
        return None
    mode, field = _file_mode(path, mount)
    has_fs_group = container.security_setting("fsGroup") is not None
    user = container.security_setting("runAsUser")
    why = f"{path} has the mode {mode:04o} from its {field[-1]} in the volume {mount.volume['name']}"
    why += ", and fsGroup lets the group read it" if has_fs_group else ""

    if container.reports(_GROUP_MAY_READ) and mode & _BEYOND_GROUP_READ:
        if not (has_fs_group or user):
            return Diagnosis(why, advice=f"The file belongs to root, so {_group_access_text(field)}")
        edits = [FieldEdit(field, 0o640)]
        if not has_fs_group:
            edits.append(FieldEdit(("securityContext", "fsGroup"), user))
        return Diagnosis(why, container.change_pod_command(*edits), assumption="its group may read the file")

    copy = "an init container copy it to an emptyDir volume, with the program's user as owner and the mode 0400."
    if has_fs_group or user:
        return Diagnosis(why, advice=f"Let {copy}")
    fix = container.change_pod_command(FieldEdit(field, 0o400))
    return Diagnosis(why, fix, f"For another user than root, let {copy}", assumption="the program runs as root")


def _group_access_text(field: Path) -> str:
    """Programs refuse a key that everyone may read. One that starts as root keeps only the groups of its later user."""
    return f"set securityContext.fsGroup to its user's group, and the {field[-1]} to 0640, which is 416 in decimal."


def _explain_not_empty(path: str, container: ContainerContext) -> Diagnosis | None:
    mount = _mount_of(path, container)
    if mount and mount.path == path and "persistentVolumeClaim" in mount.volume and not mount.spec.get("subPath"):
        why = f"{path} is the root of {mount.text}"
        return Diagnosis(why, advice="If the volume has no data yet, use a directory below it, or a subPath.")
    return None


def _other_containers(container: ContainerContext) -> list[ContainerContext]:
    names = (other["name"] for other in containers_of(container.pod))
    return [ContainerContext(container.pod, name, container.objects) for name in names if name != container.name]


_ERRORS: Sequence[tuple[str, Callable[[str, ContainerContext], Diagnosis | None]]] = (
    ("is a directory|EISDIR|not a (regular )?file|not a directory", _explain_directory),
    ("read-?only file|EROFS", _explain_read_only),
    ("permission denied|EACCES|not permitted|not writable", _explain_denied),
    (f"too open|{_GROUP_MAY_READ}", _explain_open_mode),
    ("not empty", _explain_not_empty),
    ("directory index of", _explain_missing_index),
    (
        "no such file|not ?found|ENOENT|not exist|nonexistent|can(no|')t (find|open|stat)|unable to access",
        _explain_missing,
    ),
)
