"""Adds and removes the context of a cluster in kubeconfigs in which another cluster may have the same name.

displaced_entries.py decides what changes in each file. A cluster of `kind` always takes this way, because the original
kind uses the same names. Any other cluster simply replaces a namesake in its own file, unless contexts depend on that.
"""

import base64
import os
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from functools import partial
from itertools import chain, filterfalse
from pathlib import Path

import msgspec

from minik8s.api.documents import Document
from minik8s.client.blocking import clientconfig, displaced_entries, kubeconfig
from minik8s.client.blocking.displaced_entries import EntryOwner, Kubeconfigs, has_further_contexts
from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.directory.context_files import read_groups, record_group
from minik8s.cluster.directory.kubeconfig_files import is_read_only


class ClusterContext(msgspec.Struct, frozen=True, kw_only=True):
    """The context of one cluster. It can still be removed after the cluster's directory has been deleted."""

    owner: EntryOwner
    directory: Path
    is_of_kind: bool
    recorded_groups: Sequence[Sequence[Path]]

    @classmethod
    def read(cls, cluster: Cluster, directory: Path) -> ClusterContext:
        """Return the context of the cluster in `directory`."""
        owner = EntryOwner(
            name=cluster.context,
            authority=_read_certificate(directory / "pki/ca.crt"),
            client_certificate=_read_certificate(directory / "pki/admin.crt"),
        )
        groups = read_groups(directory)
        return cls(owner=owner, directory=directory, is_of_kind=bool(cluster.kind_name), recorded_groups=groups)

    @property
    def recorded_files(self) -> list[Path]:
        """The files that may have the cluster's entries, or entries that these have displaced."""
        return [file for group in self.recorded_groups for file in group]

    def add(self, file: Path, entries: Document, report: Callable[[str], None]) -> None:
        """Add the cluster's entries, and keep those of another cluster. Raises KubeconfigError and OSError."""
        group = _group_of(file)
        target = file.resolve()
        recorded = _resolved(path for earlier in self._recorded_groups_with([file]) for path in earlier)
        files = [*group, *(path for path in recorded.values() if path.resolve() not in _resolved(group))]
        readable = _read_files(files)
        before = {path: readable.get(path, {}) for path in map(Path.resolve, files)}

        def edited(documents: Kubeconfigs) -> Kubeconfigs:
            result = self._with_name_taken(documents, target)
            return result | {target: kubeconfig.merge_entries(result[target], entries)}

        after = self._with_name_taken(before, target)
        others = [path for path in files if path != file and after[path.resolve()] != before[path.resolve()]]
        read_only = [path for path in others if is_read_only(path)]
        for path in read_only:
            if has_further_contexts(before[path.resolve()], self.owner.name):
                problem = f"{path} is read-only, and has contexts for another cluster that is called {self.owner.name}"
                raise kubeconfig.KubeconfigError(f"{problem}: choose another name, or give --kubeconfig FILE")

        if others:  # They must not give up the name if this file cannot take it.
            kubeconfig.edit_file(file, lambda document: document)
        if self.is_of_kind or any(map(self.owner.has_namesake, edited(before).values())):
            record_group(self.directory, list(_resolved(group)))  # Links and folders on the way may change.
        for path in (*others, file):  # An interruption between two files leaves contexts that lead nowhere.
            if path not in read_only:
                _edit_file(path, before, edited)
            if self._is_displaced(before[path.resolve()], after[path.resolve()]):
                outcome = "hidden" if path in read_only else f"called {self.owner.name_at(1)}"
                report(
                    f"{path} had the context {self.owner.name} for another cluster. It is {outcome} until this "
                    "cluster is deleted"
                )

    def remove(self, files: Sequence[Path], *, is_everywhere: bool) -> None:
        """Remove the cluster's entries from these files, and give back their names. Raises KubeconfigError.

        The files that kubectl reads with them count, too, and with `is_everywhere` all that have got the entries.
        """
        recorded = self.recorded_groups if is_everywhere else self._recorded_groups_with(files)
        groups = [*map(_group_of, files), *recorded]
        # The user's paths win over the recorded ones, so that an empty file behind a link is kept.
        paths = _resolved(filter(os.path.isfile, chain.from_iterable(reversed(groups))))
        before = _read_files(paths.values())
        resolved_groups = [list(_resolved(group)) for group in groups]
        edited = partial(displaced_entries.with_name_returned, groups=resolved_groups, owner=self.owner)

        after = edited(before)
        holders = [path for path in before if after[path] != before[path] and self.owner.owns(before[path], 0)]
        others = [path for path in before if after[path] != before[path] and path not in holders]
        errors = []
        # Only our entries show what the references in other files mean, so they go last.
        for path in (*filterfalse(is_read_only, others), *holders):
            try:
                _edit_file(paths[path], before, edited)
            except kubeconfig.KubeconfigError as error:
                errors.append(str(error))
        for file in files:
            if os.path.isfile(file) and file.resolve() not in before:  # noqa: PTH113 (It raises no error.)
                errors.append(f"{file} cannot be read as a kubeconfig, and is left as it is")
        if errors:
            raise kubeconfig.KubeconfigError(". ".join(dict.fromkeys(errors)))

    def shares_name(self, file: Path) -> bool:
        """Whether another cluster has the name, or may have it, in a recorded file or one of this file's group."""
        if self.is_of_kind or self.recorded_groups:
            return True
        return any(map(self.owner.has_namesake, _read_files(_group_of(file)).values()))

    def has_name(self, file: Path) -> bool:
        """Whether the entries with the cluster's name in this file have its CA."""
        return any(self.owner.owns(document, 0) for document in _read_files([file]).values())

    def _recorded_groups_with(self, files: Iterable[Path]) -> list[Sequence[Path]]:
        """Return the groups in which these files have been, as KUBECONFIG can differ from one command to the next."""
        targets = _resolved(files).keys()
        return [group for group in self.recorded_groups if targets & _resolved(group).keys()]

    def _with_name_taken(self, group: Kubeconfigs, target: Path) -> dict[Path, Document]:
        namesakes = {file for file, document in group.items() if self.owner.has_namesake(document)}
        has_dependents = any(has_further_contexts(document, self.owner.name) for document in group.values())
        is_displaced = bool(kubeconfig.find_entry(group[target], "cluster", self.owner.name_at(1)))
        if self.is_of_kind or namesakes - {target} or (namesakes and has_dependents) or is_displaced:
            return displaced_entries.with_name_taken(group, self.owner, target)
        return {file: displaced_entries.with_contexts_attached(group[file], self.owner) for file in group}

    def _is_displaced(self, before: Document, after: Document) -> bool:
        context = kubeconfig.find_entry(before, "context", self.owner.name)
        return bool(context) and context != kubeconfig.find_entry(after, "context", self.owner.name)


def hides_current_context(file: Path) -> bool:
    """Whether a later file of KUBECONFIG has a current context, which kubectl would take if this one had none."""
    group = _group_of(file)
    later_files = group[group.index(file) + 1 :]
    return any(document.get("current-context") for document in _read_files(later_files).values())


def _group_of(file: Path) -> list[Path]:
    """Return the files of KUBECONFIG if `file` is one of them, and otherwise only `file`."""
    listed = _resolved(clientconfig.kubeconfig_paths())
    return list((listed | {file.resolve(): file}).values()) if file.resolve() in listed else [file]


def _resolved(files: Iterable[Path]) -> dict[Path, Path]:
    """Return the files by their paths without links, so that each counts once."""
    return {file.resolve(): file for file in files}


def _read_files(files: Iterable[Path]) -> dict[Path, Document]:
    """Return the content of those files that can be read, by their paths without links."""
    documents = {}
    for file in files:
        with suppress(OSError, kubeconfig.KubeconfigError):
            if file.is_file():
                documents[file.resolve()] = kubeconfig.read_file(file)
    return documents


def _edit_file(file: Path, before: Kubeconfigs, edited: Callable[[Kubeconfigs], Kubeconfigs]) -> None:
    """Change one file of a group. It is read again under its lock, because kubectl may have changed it meanwhile."""
    path = file.resolve()
    kubeconfig.edit_file(file, lambda document: edited({**before, path: document})[path])


def _read_certificate(file: Path) -> str:
    try:
        return base64.b64encode(file.read_bytes()).decode()
    except OSError:
        return ""
