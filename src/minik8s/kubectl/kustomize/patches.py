"""Applies the patches of a kustomization: strategic merge patches and JSON patches, selected by name or target."""

import json
import re
from pathlib import Path
from typing import Any

from minik8s.api.kinds import ALL
from minik8s.api.patches import strategic_merge
from minik8s.api.patches.json_patch import PatchFailed, apply_json_patch
from minik8s.kit.data.text_encoding import as_utf8
from minik8s.kubectl.connection.errors import CommandError
from minik8s.kubectl.connection.yaml_text import load_yaml
from minik8s.kubectl.kustomize.kustomized_object import KustomizedObject, resolve_file_path
from minik8s.kubectl.manifests import parse

Document = dict[str, Any]
_MERGE_KEYS = ("name", "mountPath", "containerPort", "port", "devicePath", "ip", "topologyKey")


def apply(parts: list[KustomizedObject], patch: Document, directory: Path) -> None:
    """Applies one entry of `patches`, which has `patch` or `path`, and optionally `target`. Raises CommandError."""
    text = (
        patch["patch"].encode()
        if "patch" in patch
        else as_utf8(resolve_file_path(directory, patch["path"]).read_bytes())
    )
    target: Document = patch.get("target") or {}
    content = _parse_patch(text) if target else None
    if isinstance(content, list):
        for part in [part for part in parts if _matches_target(part, target)]:
            try:
                part.document = apply_json_patch(part.document, content)
            except PatchFailed as error:
                raise CommandError(f"patch of {part.kind} {part.name}: {error}") from error
        return
    changes: list[Document] = [content] if isinstance(content, dict) else list(parse(text, patch.get("path", "patch")))
    for change in changes:
        chosen = [
            part for part in parts if (_matches_target(part, target) if target else _is_named_by_patch(part, change))
        ]
        if not chosen:
            raise CommandError(f"no matches for the patch of {change.get('kind')} {change['metadata']['name']}")
        for part in chosen:
            _apply_merge_patch(parts, part, change)


def _parse_patch(text: bytes) -> Any:
    """Parses a patch. As in kustomize, a list in brackets must be JSON. Raises CommandError."""
    try:
        return json.loads(text) if text.startswith(b"[") else load_yaml(text)
    except ValueError as error:
        raise CommandError(
            f"unable to parse SM or JSON patch from [{text.decode(errors='replace')}]: {error}"
        ) from error


def _apply_merge_patch(parts: list[KustomizedObject], part: KustomizedObject, change: Document) -> None:
    if change.get("$patch") == "delete":
        parts.remove(part)
        return
    metadata = {key: value for key, value in (change.get("metadata") or {}).items() if key not in ("name", "namespace")}
    kind = ALL.get(_api_version_and_kind(part.document))
    try:
        part.document = strategic_merge.merge(
            part.document, change | {"metadata": metadata}, kind.model if kind else None
        )
        _move_patched_items_first(part.document, change)
    except strategic_merge.PatchError as error:
        raise CommandError(f"patch of {part.kind} {part.name}: {error}") from error


def _move_patched_items_first(document: Document, change: Document) -> None:
    """Moves list items that the patch names to the front, as kustomize does. API servers keep the order."""
    for key, value in change.items():
        there = document.get(key)
        if isinstance(value, dict) and isinstance(there, dict):
            _move_patched_items_first(there, value)
        elif isinstance(value, list) and isinstance(there, list) and value:
            name = next(
                (each for each in _MERGE_KEYS if all(isinstance(item, dict) and each in item for item in value)), ""
            )
            by_key = {item.get(name): item for item in there if isinstance(item, dict)} if name else {}
            first = [by_key[item[name]] for item in value if name and item[name] in by_key]
            document[key] = first + [item for item in there if not any(item is each for each in first)]
            for item in value if name else []:
                if item[name] in by_key:
                    _move_patched_items_first(by_key[item[name]], item)


def _api_version_and_kind(document: Document) -> tuple[str, str]:
    return document["apiVersion"], document["kind"]


def _is_named_by_patch(part: KustomizedObject, change: Document) -> bool:
    return (
        _api_version_and_kind(part.document) == _api_version_and_kind(change)
        and change["metadata"]["name"] in part.names
    )


def _matches_target(part: KustomizedObject, target: Document) -> bool:
    group, _, version = part.document["apiVersion"].rpartition("/")
    metadata = part.document["metadata"]
    own = {"group": {group}, "version": {version}, "kind": {part.kind}, "name": part.names}
    own["namespace"] = {metadata.get("namespace") or "default"}
    for key, pattern in target.items():
        if key in ("labelSelector", "annotationSelector"):
            held = metadata.get("labels" if key == "labelSelector" else "annotations") or {}
            labels = dict(term.split("=", 1) for term in pattern.split(","))
            if not labels.items() <= held.items():
                return False
        elif not any(re.fullmatch(pattern, value) for value in own[key]):
            return False
    return True
