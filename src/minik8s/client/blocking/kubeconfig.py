"""Adds and removes the entries of a cluster in kubeconfig files, and leaves other entries unchanged.

`merge_entries` and `without_entries` are pure. `add_entries` and `remove_entries` apply them to a file atomically,
under kubectl's own lock (FILE.lock), so that a `kubectl config` at the same time loses no changes.
"""

import base64
import contextlib
import errno
import fcntl
import os
from collections.abc import Callable, Iterator
from pathlib import Path
from time import sleep
from typing import Any

from minik8s.api.documents import Document
from minik8s.api.encoding.yaml_body import decode_documents, decode_yaml
from minik8s.kit.crypto.identity import Identity
from minik8s.kit.data.text_encoding import as_utf8
from minik8s.kit.linux.durable_files import write_private_file
from minik8s.kit.time.clock import SystemClock
lazy from minik8s.api.encoding.yaml_writer import dump_yaml
lazy from minik8s.kit.crypto.tls import reencode_key

_LOCK_WAIT_S = 5.0
_LOCK_POLL_S = 0.05
_SECTIONS = ("clusters", "users", "contexts")
_FIELDS = (*_SECTIONS, "apiVersion", "kind", "current-context", "preferences", "extensions")
_AUTHORITY = "certificate-authority-data"


class KubeconfigError(Exception):
    """The kubeconfig file cannot be used. The message contains the reason and a remedy."""


def admin_kubeconfig(name: str, server: str, identity: Identity) -> Document:
    """Returns a kubeconfig with one cluster, its administrator and the context `name`. Raises OSError."""
    certificate_pem, key_pem, authority_pem = identity.read()
    with contextlib.suppress(ValueError):  # A key of another kind stays as it is.
        key_pem = reencode_key(key_pem)
    certificate, key, authority = (base64.b64encode(pem).decode() for pem in (certificate_pem, key_pem, authority_pem))
    return {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": name, "cluster": {"server": server, "certificate-authority-data": authority}}],
        "users": [{"name": name, "user": {"client-certificate-data": certificate, "client-key-data": key}}],
        "contexts": [{"name": name, "context": {"cluster": name, "user": name}}],
        "current-context": name,
    }


def merge_entries(document: Document, added: Document) -> Document:
    """Returns `document` with the entries and the current context of `added`.

    Entries with the same name are replaced, but a context keeps its namespace if it is still for the same cluster.
    """
    result: Document = {"apiVersion": "v1", "kind": "Config", **document}
    for section in _SECTIONS:
        added_names = {entry["name"] for entry in added[section]}
        kept = [entry for entry in result.get(section) or [] if entry.get("name") not in added_names]
        result[section] = kept + added[section]
    result["contexts"] = [_with_former_namespace(entry, document, result) for entry in result["contexts"]]
    result["current-context"] = added["current-context"]
    return result


def _with_former_namespace(entry: Document, old: Document, new: Document) -> Document:
    """Returns a context with the namespace that it had in `old`, if it has none and its cluster has the same CA."""
    former = find_entry(old, "context", entry.get("name"))
    context = entry.get("context") or {}
    if "namespace" in context or "namespace" not in former:
        return entry
    old_authority = find_entry(old, "cluster", former.get("cluster")).get(_AUTHORITY)
    new_authority = find_entry(new, "cluster", context.get("cluster")).get(_AUTHORITY)
    if old_authority != new_authority:
        return entry
    return entry | {"context": context | {"namespace": former["namespace"]}}


def find_entry(document: Document, kind: str, name: str | None) -> Document:
    """Returns the settings of a cluster, user or context; empty if there is none."""
    for entry in document.get(f"{kind}s") or []:
        if entry.get("name") == name:
            return entry.get(kind) or {}
    return {}


def without_entries(document: Document, name: str) -> Document:
    """Returns `document` without the cluster, user and context `name`. If it was the current context, there is none."""
    result = dict(document)
    for section in _SECTIONS:
        result[section] = [entry for entry in result.get(section) or [] if entry.get("name") != name]
    if result.get("current-context") == name:
        result["current-context"] = ""
    return result


def client_certificates(document: Document, server: str) -> dict[str, bytes]:
    """Returns the embedded client certificates (PEM) of all contexts for the API at `server`, by context."""
    clusters = {entry.get("name"): entry.get("cluster") or {} for entry in document.get("clusters") or []}
    users = {entry.get("name"): entry.get("user") or {} for entry in document.get("users") or []}
    by_context = {}
    for entry in document.get("contexts") or []:
        context = entry.get("context") or {}
        data = users.get(context.get("user"), {}).get("client-certificate-data")
        if data and clusters.get(context.get("cluster"), {}).get("server") == server:
            by_context[str(entry.get("name"))] = base64.b64decode(data)
    return by_context


def user_kubeconfig_path() -> Path:
    """Returns the file to which kubectl writes new contexts.

    It is the first existing file of $KUBECONFIG, else its last file; without the variable ~/.kube/config.
    """
    listed = [Path(part) for part in os.environ.get("KUBECONFIG", "").split(os.pathsep) if part]
    if not listed:
        try:
            return Path.home() / ".kube/config"
        except RuntimeError as error:
            raise KubeconfigError("there is no home directory: use --kubeconfig FILE") from error
    return next((path for path in listed if path.exists()), listed[-1])


def add_entries(path: Path, added: Document) -> None:
    """Merges `added` into the file. A new file gets the mode 0600. Raises KubeconfigError."""
    edit_file(path, lambda document: merge_entries(document, added))


def refresh_entries(path: Path, added: Document) -> bool:
    """Replaces the credentials of a cluster's user by those in `added`, and changes nothing else.

    Returns whether the file has this user. A cluster of the same name with another CA does not count.
    """
    name = added["current-context"]
    (user,) = added["users"]
    document = read_file(path)
    authority = find_entry(added, "cluster", name)[_AUTHORITY]
    is_same_cluster = find_entry(document, "cluster", name).get(_AUTHORITY, authority) == authority
    if not is_same_cluster or not find_entry(document, "user", name):
        return False

    def with_new_user(document: Document) -> Document:
        users = document.get("users") or []
        return document | {"users": [user if entry.get("name") == name else entry for entry in users]}

    if find_entry(document, "user", name) != user["user"]:
        edit_file(path, with_new_user)
    return True


def has_other_entries(path: Path, own: Document, *, compares_users: bool) -> bool:
    """Returns whether the file has the names of `own` for a cluster with another CA, or for other credentials."""
    name = own["current-context"]
    document = read_file(path) if path.is_file() else {}

    def differs(kind: str, field: str) -> bool:
        return find_entry(document, kind, name).get(field) not in (None, find_entry(own, kind, name)[field])

    return differs("cluster", _AUTHORITY) or (compares_users and differs("user", "client-certificate-data"))


def remove_entries(path: Path, name: str, *, stays_current: bool = False) -> None:
    """Removes the entries of `name`, and deletes the file if it is then empty. Raises KubeconfigError.

    With `stays_current`, a file whose current context is `name` keeps that word, so that clients refuse to work.
    """

    def edited(document: Document) -> Document:
        keeps_name = stays_current and document.get("current-context") == name
        return without_entries(document, name) | ({"current-context": name} if keeps_name else {})

    if path.is_file() and _has_name(path, name):
        edit_file(path, edited)


def _has_name(path: Path, name: str) -> bool:
    """Whether a file has an entry or a current context with this name. Raises KubeconfigError."""
    try:
        document = read_file(path)
    except OSError as error:
        raise KubeconfigError(f"cannot read {path}: {error.strerror}") from error
    entries = [entry for section in _SECTIONS for entry in document.get(section) or []]
    return document.get("current-context") == name or any(entry.get("name") == name for entry in entries)


def edit_file(path: Path, edited: Callable[[Document], Document]) -> None:
    """Replaces the content of the file by the result of `edited`, and deletes the file if it is then empty.

    Raises KubeconfigError.
    """
    try:
        path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        target = path.resolve()  # keep a symbolic link
        if path.is_char_device() and path.stat().st_rdev == Path(os.devnull).stat().st_rdev:
            edited({})  # As with kubectl, a wrong change is reported, and a right one is discarded.
            return
        if path.exists() and not (path.is_file() or path.is_dir()):
            raise KubeconfigError(f"cannot change {path}: it is not a regular file: give --kubeconfig FILE")
        if target.exists() and not os.access(target, os.W_OK):  # Replacing the file would ignore its mode.
            raise KubeconfigError(f"cannot change {path}: it is read-only")
        with _lock_file(target):
            document = edited(read_file(target, is_for_editing=True))
            has_content = any(value for key, value in document.items() if key not in ("apiVersion", "kind"))
            if has_content or path.is_symlink():
                _replace_keeping_owner(target, _encode_and_verify(document, path))
            else:
                target.unlink(missing_ok=True)
    except OSError as error:
        raise KubeconfigError(f"cannot change {path}: {error.strerror}: mend it, or give --kubeconfig FILE") from error


def _replace_keeping_owner(file: Path, content: bytes) -> None:
    former_status = file.stat() if file.exists() else None
    _replace_content(file, content)
    if former_status:
        with contextlib.suppress(OSError):  # After sudo, the file must still be its user's.
            os.chown(file, former_status.st_uid, former_status.st_gid, follow_symlinks=False)


def _replace_content(file: Path, content: bytes) -> None:
    try:
        write_private_file(file, content)
    except OSError as error:
        if error.errno != errno.EBUSY:
            raise
        with file.open("r+b") as mounted:  # A rename cannot replace a file that is mounted, as into a container.
            mounted.write(content)
            mounted.truncate()


def _encode_and_verify(document: Document, path: Path) -> bytes:
    """Returns the new text of a file, after it has been read back as kubectl reads it. Raises KubeconfigError."""
    try:
        text = dump_yaml(document, sort_keys=False).encode()
        read_back: Any = decode_documents(text)[0]
    except ValueError as error:
        raise KubeconfigError(f"{path} is left as it is, because its new content is not valid YAML: {error}") from error
    if changed := [key for key in document | read_back if document.get(key) != read_back.get(key)]:
        reason = f"writing it would change a value in `{changed[0]}`"
        raise KubeconfigError(f"{path} is left as it is, because {reason}: give --kubeconfig FILE")
    return text


def read_file(path: Path, *, is_for_editing: bool = False) -> Document:
    """Returns the content of a file; an empty document if it does not exist. Raises KubeconfigError and OSError.

    As with kubectl, only the first YAML document counts. A file with content after it cannot be edited without a loss.
    """
    try:
        text = as_utf8(path.read_bytes())
        documents = decode_documents(text) if is_for_editing else [decode_yaml(text, is_first=True)]
    except FileNotFoundError:
        return {}
    except ValueError as error:
        raise KubeconfigError(f"{path} is not YAML, and is left as it is: give --kubeconfig FILE ({error})") from error
    if any(documents[1:]):
        raise KubeconfigError(f"{path} has several YAML documents, and is left as it is: give --kubeconfig FILE")
    document = next(iter(documents), None) or {}
    if (
        not isinstance(document, dict)
        or not all(_is_valid_section(document, name) for name in _SECTIONS)
        or (is_for_editing and _is_of_another_kind(document))
    ):
        raise KubeconfigError(f"{path} is not a kubeconfig, and is left as it is: give --kubeconfig FILE")
    return document


def _is_of_another_kind(document: Document) -> bool:
    """Whether a document is something else, such as a manifest or a chart's values. A kubeconfig needs no `kind`."""
    if kind := document.get("kind"):
        return bool(kind != "Config")
    has_settings = any(name.removesuffix("s") in entry for name in _SECTIONS for entry in document.get(name) or [])
    return not has_settings and not document.keys() <= set(_FIELDS)


def _is_valid_section(document: Document, section: str) -> bool:
    entries = document.get(section) or []
    return isinstance(entries, list) and all(_is_valid_entry(entry, section.removesuffix("s")) for entry in entries)


def _is_valid_entry(entry: object, kind: str) -> bool:
    """Whether a cluster, user or context has a map of settings, and all names in it are scalars."""
    if not isinstance(entry, dict):
        return False
    settings = entry.get(kind) or {}
    if not isinstance(settings, dict):
        return False
    names = (entry.get("name"), settings.get("cluster"), settings.get("user"))
    return not any(isinstance(name, dict | list) for name in names)


@contextlib.contextmanager
def _lock_file(path: Path) -> Iterator[None]:
    lock = path.with_name(f"{path.name}.lock")
    clock = SystemClock()
    deadline_s = clock.monotonic_s() + _LOCK_WAIT_S
    while (descriptor := _take_lock(lock)) is None:
        if clock.monotonic_s() > deadline_s:
            raise KubeconfigError(f"{lock} exists: if no kubectl is running, remove it")
        sleep(_LOCK_POLL_S)
    try:
        yield
    finally:
        lock.unlink(missing_ok=True)
        os.close(descriptor)


def _take_lock(lock: Path) -> int | None:
    """Creates the file, or takes over one that a killed minik8s has left. Returns None if another program has it.

    kubectl only creates the file. Ours have another mode, and are also locked in the kernel while they are in use.
    """
    our_mode = 0o400
    try:
        descriptor = os.open(lock, os.O_CREAT | os.O_EXCL, our_mode)
        is_created = True
    except FileExistsError:
        try:
            descriptor = os.open(lock, os.O_RDONLY | os.O_NOFOLLOW)
        except OSError:
            return None
        is_created = False
    try:
        status = os.fstat(descriptor)
        if is_created or status.st_mode & 0o777 == our_mode:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
            if os.path.samestat(status, lock.stat()):  # Its last holder may have deleted it meanwhile.
                return descriptor
    except BlockingIOError, FileNotFoundError:
        pass
    except OSError:  # The file system has no such locks.
        if is_created:
            return descriptor
    os.close(descriptor)
    return None
