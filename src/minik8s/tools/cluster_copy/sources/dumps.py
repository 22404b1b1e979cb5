"""Reads the dump of a cluster in any format, and tells a dump from a chart or from manifests."""

import re
from dataclasses import replace
from pathlib import Path

from minik8s.kit.data.text_encoding import as_utf8
from minik8s.kit.process import backup_formats
from minik8s.tools.cluster_copy.errors import CopyError
from minik8s.tools.cluster_copy.sources.contents import SourceContents
from minik8s.tools.cluster_copy.sources.dump_contents import DumpContentsBuilder
from minik8s.tools.cluster_copy.sources.dump_files import (
    DumpFile,
    DumpListing,
    UnreadableFileError,
    is_archive,
    open_dump,
)
from minik8s.tools.cluster_copy.sources.dump_text import decode_dump_text
from minik8s.tools.cluster_copy.sources.formats.catalog import DUMP_FORMATS
from minik8s.tools.cluster_copy.sources.formats.dump_format import ALL_NAMESPACES, DumpFormat, FileRole
from minik8s.tools.cluster_copy.sources.formats.kubectl_get import KUBECTL_GET
from minik8s.tools.cluster_copy.sources.limits import DEFAULT_LIMITS, SourceLimits

_FILES_OF_MANIFESTS = ("Chart.yaml", "kustomization.yaml", "kustomization.yml", "Kustomization")
_CHART_IN_ARCHIVE = re.compile(r"[^/]+/Chart\.yaml")
_ARCHIVE_NAME = re.compile(r"\.(tar|tgz|zip|(tar|json|ya?ml)\.(gz|xz|bz2|zst))$")  # .tgz or .json.gz
# Each pattern matches a field in YAML or JSON, such as `kind: Node` or `"kind": "Node"`.
# Only a cluster writes these fields together. Each pattern needs a value, which the schema in a CRD does not have.
_NODE = re.compile(rb'kind"?: *"?Node(List)?\b')
_ALLOCATABLE = re.compile(rb'allocatable"?:\s*\{?\s*"?[\w./-]+"?: *"?\d')
_UID = re.compile(rb'uid"?: *["\']?\w')
_NODE_NAME = re.compile(rb'nodeName"?: *["\']?[\w*]')
_PHASE = re.compile(rb'phase"?: *"?(Pending|Running|Succeeded|Failed|Unknown)')
_SIGNS_OF_A_CLUSTER = ((_NODE, _UID), (_NODE, _ALLOCATABLE), (_NODE_NAME, _UID, _PHASE))


def read_dump(path: Path, limits: SourceLimits = DEFAULT_LIMITS) -> SourceContents:
    """Read a file, folder or archive. What cannot be read is listed in the result. Raises CopyError."""
    if explanation := backup_formats.explain_format(backup_formats.read_start(path)):
        raise CopyError(f"cannot read the dump {path}: this is {explanation}")
    try:
        with open_dump(path, limits) as listing:
            return _read_listing(listing, path.resolve().name if path.is_dir() else path.name, limits)
    except CopyError as error:
        raise CopyError(f"cannot read the dump {path}: {error}") from None


def is_dump(path: Path, limits: SourceLimits = DEFAULT_LIMITS) -> bool:
    """Return whether a path has the nodes or running pods of a cluster, and not a chart or manifests.

    Nothing is parsed. An archive that cannot be read counts as a dump, so that `read_dump` names the cause.
    """
    try:
        if path.is_dir() and any((path / name).exists() for name in _FILES_OF_MANIFESTS):
            return False
        if not path.is_dir() and not path.is_file():
            return False
        is_packed = path.is_file() and is_archive(path)
    except OSError:
        return False
    try:
        with open_dump(path, limits) as listing:
            if _format_by_paths(listing) is not KUBECTL_GET:
                return True
            if is_packed and any(_CHART_IN_ARCHIVE.fullmatch(file.path) for file in listing.files):
                return False
            files = _files_to_read(listing, KUBECTL_GET, limits)
            return (is_packed and bool(listing.problems)) or any(_has_signs_of_a_cluster(file) for file, _ in files)
    except CopyError:
        return path.is_file()


def _has_signs_of_a_cluster(file: DumpFile) -> bool:
    try:
        text = as_utf8(file.read())
    except UnreadableFileError:
        return False
    return any(all(pattern.search(text) for pattern in patterns) for patterns in _SIGNS_OF_A_CLUSTER)


def _read_listing(listing: DumpListing, name: str, limits: SourceLimits) -> SourceContents:
    dump_format = _format_by_paths(listing)
    builder = DumpContentsBuilder(limits)
    for path, reason in listing.problems.items():
        builder.skip_file(path, reason)
    if dump_format is KUBECTL_GET and not listing.is_single_file:
        for file in listing.files:
            if _ARCHIVE_NAME.search(file.path):
                builder.skip_file(file.path, "an archive within a dump is not opened; give it on its own")
    files = _files_to_read(listing, dump_format, limits)
    for file, role in files:
        try:
            content = decode_dump_text(file.read())
        except UnreadableFileError as error:
            builder.skip_file(file.path, str(error), role)
            continue
        if dump_format is KUBECTL_GET:
            dump_format = _format_by_text(content.text)
        builder.add_file(file.path, role, content)
    contents = builder.build(dump_format, name)
    # Nothing tells what the missing files had.
    return replace(contents, complete_kinds=frozenset()) if listing.problems else contents


def _files_to_read(
    listing: DumpListing, dump_format: DumpFormat, limits: SourceLimits
) -> list[tuple[DumpFile, FileRole]]:
    """Return the files that are not logs or the like. Raises CopyError if they are too large."""
    if listing.is_single_file:
        files = [(listing.files[0], FileRole(complete_in=ALL_NAMESPACES))]
    else:
        files = [(file, role) for file in listing.files if (role := dump_format.role_of(file.path))]
    limits.check_size(sum(file.size_bytes for file, _ in files))
    return files


def _format_by_paths(listing: DumpListing) -> DumpFormat:
    for dump_format in DUMP_FORMATS:
        if dump_format.path_pattern and any(dump_format.path_pattern.search(file.path) for file in listing.files):
            return dump_format
    return KUBECTL_GET


def _format_by_text(text: str) -> DumpFormat:
    for dump_format in DUMP_FORMATS:
        if dump_format.text_pattern and dump_format.text_pattern.search(text):
            return dump_format
    return KUBECTL_GET
