"""The objects of a small cluster, and ways to write them as the tools for dumps do."""

import io
import json
import tarfile
import zipfile
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

import yaml

from minik8s.tools.cluster_copy.sources.contents import Document, SourceContents

MARK = "marked-value-of-a-secret"
Files = Mapping[str, str | bytes]


def dumped_object(api_version: str, kind: str, name: str, namespace: str = "", **fields: Any) -> Document:
    """Return an object with the metadata that a cluster adds."""
    metadata = {"name": name, "uid": f"uid-{name}", "resourceVersion": "9", "creationTimestamp": "2024-05-01T10:00:00Z"}
    metadata |= {"namespace": namespace} if namespace else {}
    return {"apiVersion": api_version, "kind": kind, **fields, "metadata": metadata | fields.get("metadata", {})}


def dumped_node(name: str = "n1", version: str = "v1.29.3") -> Document:
    """Return a ready node."""
    ready = {"type": "Ready", "status": "True", "lastHeartbeatTime": "2024-05-02T08:30:00Z"}
    status = {"allocatable": {"cpu": "4"}, "conditions": [ready], "nodeInfo": {"kubeletVersion": version}}
    return dumped_object("v1", "Node", name, status=status)


def dumped_pod(name: str, namespace: str = "shop", **metadata: Any) -> Document:
    """Return a running pod."""
    spec = {"nodeName": "n1", "containers": [{"name": "main", "image": "web", "args": ["- grüß", "a\n---\nb: c\n"]}]}
    status = {"phase": "Running", "podIP": "10.1.2.3"}
    return dumped_object("v1", "Pod", name, namespace, metadata=metadata, spec=spec, status=status)


def dumped_budget(api_version: str = "policy/v1", **spec: Any) -> Document:
    """Return the PodDisruptionBudget `web`."""
    return dumped_object(api_version, "PodDisruptionBudget", "web", "shop", spec={"minAvailable": 1, **spec})


def dumped_secret() -> Document:
    """Return a Secret that has MARK in its data and in the annotation of `kubectl apply`."""
    annotations = {"kubectl.kubernetes.io/last-applied-configuration": json.dumps({"stringData": {"password": MARK}})}
    return dumped_object("v1", "Secret", "db", "shop", data={"password": MARK}, metadata={"annotations": annotations})


def small_cluster() -> list[Document]:
    """Return a node, two pods and a budget."""
    return [dumped_node(), dumped_pod("web-1"), dumped_pod("web-2", "test"), dumped_budget()]


def kubectl_list(objects: Iterable[Any]) -> Document:
    """Return the list that `kubectl get` prints."""
    return {"apiVersion": "v1", "items": list(objects), "kind": "List", "metadata": {"resourceVersion": ""}}


def server_list(kind: str, objects: Iterable[Document] = (), api_version: str = "v1") -> Document:
    """Return a list as the API server sends it. Its items do not name their kind."""
    items = [{key: value for key, value in each.items() if key not in ("apiVersion", "kind")} for each in objects]
    return {"kind": f"{kind}List", "apiVersion": api_version, "metadata": {}, "items": items or None}


def as_yaml(document: Any) -> str:
    """Return YAML with sorted keys and without aliases, as kubectl writes it."""
    return yaml.dump(json.loads(json.dumps(document)), Dumper=yaml.CSafeDumper, allow_unicode=True)


def as_json(document: Any) -> str:
    """Return indented JSON."""
    return json.dumps(document, indent=4, ensure_ascii=False) + "\n"


def write_file(path: Path, content: str | bytes) -> Path:
    """Write a file, and create its folder."""
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(_encode(content))
    return path


def write_dump(path: Path, files: Files) -> Path:
    """Write files into an archive of the type that the name tells, or into a folder."""
    if path.suffix == ".zip":
        with zipfile.ZipFile(path, "w", zipfile.ZIP_DEFLATED) as zip_archive:
            for name, content in files.items():
                zip_archive.writestr(name, content)
    elif ".tar" in path.suffixes:
        mode: Any = f"w:{path.suffix[1:]}"
        with tarfile.open(path, mode) as archive:
            for name, content in files.items():
                member = tarfile.TarInfo(name)
                member.size = len(_encode(content))
                archive.addfile(member, io.BytesIO(_encode(content)))
    else:
        for name, content in files.items():
            write_file(path / name, content)
    return path


def names_in(contents: SourceContents) -> list[str]:
    """Return `Kind/name` of all objects, sorted."""
    return sorted(f"{each['kind']}/{each['metadata']['name']}" for each in contents.objects)


def complete_kinds_in(contents: SourceContents) -> set[str]:
    """Return the names of the kinds that are known to be complete."""
    return {kind.name for kind in contents.complete_kinds}


def _encode(content: str | bytes) -> bytes:
    return content.encode() if isinstance(content, str) else content
