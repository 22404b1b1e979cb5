"""Adds and removes the context of a cluster of `kind`, whose name the original kind may use for another cluster."""

import base64
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

import msgspec

from minik8s.api.documents import Document
from minik8s.cluster.directory.cluster import Cluster
from minik8s.kubectl.connection import displaced_entries, kubeconfig


class ClusterContext(msgspec.Struct, frozen=True, kw_only=True):
    """What tells a cluster's entries in a kubeconfig from those of another cluster with the same name."""

    name: str
    authority: str  # the CA certificate as in a kubeconfig; "" if the cluster has none yet, or none any more
    client_certificate: str  # that of the administrator, in the same form

    @classmethod
    def read(cls, cluster: Cluster, directory: Path) -> "ClusterContext":
        """Return the context of the cluster in `directory`."""
        return cls(
            name=cluster.context,
            authority=_read_certificate(directory / "pki/ca.crt"),
            client_certificate=_read_certificate(directory / "pki/admin.crt"),
        )

    def add(self, file: Path, entries: Document, report: Callable[[str], None]) -> None:
        """Add the cluster's entries, and keep those of another cluster. Raises KubeconfigError."""
        has_displaced = False

        def edited(document: Document) -> Document:
            nonlocal has_displaced
            has_displaced = displaced_entries.has_entries(document, self.name) and not self._is_in(document)
            if has_displaced:
                document = displaced_entries.displace_entries(document, self.name)
            return kubeconfig.merge_entries(document, entries)

        kubeconfig.edit_file(file, edited)
        if has_displaced:
            report(
                f"{file} had the context {self.name} for another cluster. It is called "
                f"{self.name}{displaced_entries.SUFFIX} until this cluster is deleted"
            )

    def remove(self, file: Path) -> None:
        """Remove the cluster's entries, and give back their names. Raises KubeconfigError."""
        with suppress(OSError):  # The edit reports why the file cannot be read.
            if not (file.is_file() and self._holds_name(kubeconfig.read_file(file))):
                return
        kubeconfig.edit_file(file, self._without_entries)

    def _without_entries(self, document: Document) -> Document:
        if not self._holds_name(document):
            return document
        return displaced_entries.replace_by_displaced(document, self.name)

    def _holds_name(self, document: Document) -> bool:
        """Whether the name is this cluster's, or was until the user deleted its entries."""
        if displaced_entries.has_entries(document, self.name):
            return self._is_in(document)
        return displaced_entries.has_entries(document, self.name + displaced_entries.SUFFIX)

    def _is_in(self, document: Document) -> bool:
        return displaced_entries.is_entry_of(
            document, self.name, authority=self.authority, client_certificate=self.client_certificate
        )


def _read_certificate(file: Path) -> str:
    try:
        return base64.b64encode(file.read_bytes()).decode()
    except OSError:
        return ""
