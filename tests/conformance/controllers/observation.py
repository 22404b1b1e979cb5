"""Follows the objects of a story, and describes them without what differs from run to run: times, UIDs and hashes."""

import json
import re
from collections import Counter, defaultdict
from collections.abc import Iterator
from functools import lru_cache
from typing import Any

import msgspec

from minik8s.api.documents import Document, is_ready

Facts = dict[str, str]
"""The state after a step, as in `{"deployments/w#0 status.replicas": "3"}`."""

PODS = "story pods"  # the fact that decides the further course of a story

_VARYING = {
    r"\d{4}-\d\d-\d\dT[\d:.]+Z": "TIME",
    r"[0-9a-f]{8}-[0-9a-f-]{27}": "UID",
    r"10\.\d+\.\d+\.\d+": "IP",
    r"(?<=[\w>])-[bcdfghjklmnpqrstvwxz2456789]{5}\b": "-*",
    r'0/\d+ nodes are available[^"]*': "no node fits",
}


class StoryObserver:
    """The objects in the namespace of one story, from the events of watches."""

    def __init__(self) -> None:
        self._objects: dict[str, dict[str, Document]] = defaultdict(dict)
        self._images_by_hash: dict[str, str] = {}
        self._texts: dict[str, str] = {}  # by resourceVersion
        self._events: set[str] = set()
        self._created_pods: Counter[str] = Counter()  # by image

    def see(self, plural: str, change: str, obj: Document) -> None:
        name = obj["metadata"]["name"]
        obj["metadata"].pop("managedFields", None)
        if plural == "events":
            self._events.add(f"{obj['involvedObject'].get('kind')} {obj['type']} {obj['reason']}")
            return
        if plural in ("replicasets", "controllerrevisions"):
            self._images_by_hash[name.rpartition("-")[2]] = image_of(obj.get("data", obj)["spec"]["template"])
        if plural == "pods" and change == "ADDED":
            self._created_pods[image_of(obj)] += 1
        self._objects[plural][name] = obj
        if change == "DELETED":
            del self._objects[plural][name]

    def ordered(self, plural: str) -> list[Document]:
        """Returns the objects in an order that does not depend on chance."""

        def rank(obj: Document) -> tuple[str, str]:
            plain = msgspec.json.decode(self._normalize(obj))
            return plain["metadata"]["name"], _outline(plain) if plural == "pods" else ""

        return sorted(self._objects[plural].values(), key=rank)

    def snapshot(self, code: int | None) -> Document:
        """Returns the state after a step whose request got this status code."""
        objects = {plural: list(map(self._normalize, self.ordered(plural))) for plural in self._objects}
        pods = [_outline(msgspec.json.decode(text)) for text in objects.get("pods", ())]
        created = dict(self._created_pods)
        return {"code": code, "pods": pods, "objects": objects, "events": sorted(self._events), "created": created}

    def _normalize(self, obj: Document) -> str:
        revision = obj["metadata"]["resourceVersion"]
        if revision not in self._texts:
            metadata = obj["metadata"] | {"resourceVersion": ""}
            text = msgspec.json.encode(obj | {"metadata": metadata}, order="sorted").decode()
            for template_hash, image in self._images_by_hash.items():
                text = text.replace(template_hash, f"<{image}>")
            for pattern, replacement in _VARYING.items():
                text = re.sub(pattern, replacement, text)
            self._texts[revision] = text
        return self._texts[revision]


def facts_of(snapshot: Document, *, with_events: bool) -> Facts:
    """Returns each field of each object. Events can come late, so they are only compared at the end of a story."""
    facts = {
        PODS: "; ".join(snapshot["pods"]),
        "story response": str(snapshot["code"]),
        "story created": json.dumps(snapshot["created"], sort_keys=True),
    }
    if with_events:
        facts |= {f"story event {event}": "yes" for event in snapshot["events"]}
    for plural, texts in snapshot["objects"].items():
        names: list[str] = []
        for text in texts:
            name, fields = _name_and_fields(plural, text)
            place = f"{plural}/{name}#{names.count(name)}"
            facts |= {f"{place} {path}": value for path, value in fields.items()}
            names.append(name)
        if names:
            facts[f"story names of {plural}"] = " ".join(sorted(names))
    return facts


def image_of(pod: Document) -> str:
    return pod["spec"]["containers"][0]["image"]


def is_deleted(obj: Document) -> bool:
    return "deletionTimestamp" in obj["metadata"]


@lru_cache(256)
def _name_and_fields(plural: str, text: str) -> tuple[str, Facts]:
    obj = json.loads(text)
    name = obj["metadata"]["name"]
    if plural == "endpointslices":  # Their names are random.
        name = "ports-" + "-".join(str(port["port"]) for port in obj.get("ports") or ())
    return name, dict(_leaves(obj, ""))


def _leaves(value: Any, path: str) -> Iterator[tuple[str, str]]:
    if path == "status.conditions" and value:
        yield f"{path}(order)", " ".join(condition["type"] for condition in value)
        for condition in value:
            yield from _leaves(condition, f"{path}.{condition['type']}")
    elif isinstance(value, dict) and value:
        for name, item in value.items():
            yield from _leaves(item, f"{path}.{name}" if path else name)
    elif value is not None:
        yield path, json.dumps(_canonical(value))


def _canonical(value: Any) -> Any:
    if isinstance(value, dict):
        return {name: _canonical(item) for name, item in value.items() if item is not None}
    return sorted(map(_canonical, value), key=json.dumps) if isinstance(value, list) else value


def _outline(pod: Document) -> str:
    """Returns a line such as `w-0 app:1 n0 Running ready`. A node that the pod only waits for is in parentheses."""
    meta = pod["metadata"]
    status = pod["status"]
    required = "".join(re.findall(r"s\d+-(n\d)", json.dumps(pod["spec"].get("affinity"))))
    nominated = status.get("nominatedNodeName", "")[-2:]
    node = pod["spec"].get("nodeName", "")[-2:] or f"({nominated}{required})"
    marks = {
        "ready": is_ready(pod),
        "terminating": is_deleted(pod),
        "free": not meta.get("ownerReferences"),
        "x": meta["labels"]["app"] == "x",
    }
    return " ".join([meta["name"], image_of(pod), node, status["phase"], *filter(marks.get, marks)])
