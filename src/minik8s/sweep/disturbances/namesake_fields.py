"""Follows the numbers, switches, constants and images of a spec that have a namesake in a workload or a Service. Pure.

Such a value does not tell where it has come from. So it only counts as lost if no object of its component has it under
that name, and no ConfigMap or other custom resource either.
"""

import json
import re
from collections.abc import Iterator, Sequence
from typing import Any

from minik8s.sweep.disturbances.components import WORKLOADS, component_of, kind_named_in, objects_of_component
from minik8s.sweep.disturbances.invented_values import INVENTED_PORTS
from minik8s.sweep.disturbances.schema_changes import Path, field_schema, parse_change, value_at
from minik8s.sweep.observation.comparable_objects import Document

_OF_PODS = (
    *("terminationGracePeriodSeconds", "hostNetwork", "hostPID", "hostIPC", "dnsPolicy", "shareProcessNamespace"),
    *("automountServiceAccountToken", "enableServiceLinks", "fsGroup", "revisionHistoryLimit", "minReadySeconds"),
)
_OF_CONTAINERS = (
    *("image", "imagePullPolicy", "runAsGroup", "runAsNonRoot", "readOnlyRootFilesystem"),
    "allowPrivilegeEscalation",
)
_OF_PROBES = ("initialDelaySeconds", "periodSeconds", "timeoutSeconds", "failureThreshold")
_PORTS = ("port", "containerPort", "targetPort", "servicePort")
_KINDS_WITH_FIELD = {
    **dict.fromkeys((*_OF_PODS, *_OF_CONTAINERS, *_OF_PROBES, *_PORTS), WORKLOADS),
    "replicas": ("Deployment", "StatefulSet"),
    "podManagementPolicy": ("StatefulSet",),
    "progressDeadlineSeconds": ("Deployment",),
    **dict.fromkeys(("type", "sessionAffinity", "publishNotReadyAddresses"), ("Service",)),
    **dict.fromkeys(("minReplicas", "maxReplicas"), ("HorizontalPodAutoscaler",)),
}
_STRINGS = ("image", "imagePullPolicy", "dnsPolicy", "podManagementPolicy", "type", "sessionAffinity")
"""A program has to translate a value whose type differs from that of its namesake, such as `true` to `ClientIP`."""
_SYNONYMS = {"replicaCount": "replicas", "pullPolicy": "imagePullPolicy", "serviceType": "type"}
_TRUE_IF_UNSET = ("automountServiceAccountToken", "enableServiceLinks", "allowPrivilegeEscalation")
_CONDITIONAL = re.compile(r"\b(only|ignored|unless|overrid\w+|precedence|deprecated)\b", re.IGNORECASE)
_MERGED = re.compile(r"\b(overrid|overwrit|merg|replac|existing|predefined|must (be one|match))", re.IGNORECASE)
"""Words by which a list of ports says that it only changes ports with known names. A generated name is not known."""
_MODE = re.compile(r"\w*(mode|topology|architecture|profile)|type|size|ha|highavailability|standalone|cluster(ed)?")
"""A field with such a name may decide about the number of pods."""
_PROBE = re.compile(r"liveness|readiness|startup")
_VERSION = re.compile(r"(version|tag|digest)$", re.IGNORECASE)
_OTHER_SCALERS = ("HorizontalPodAutoscaler", "ScaledObject", "Pod")


def lost_namesakes(
    changes: Sequence[str], resource: Document, schema: Document, objects: Sequence[Document]
) -> Iterator[tuple[str, str, str]]:
    """Yield the path of each lost field, the path of its change, and a clause that describes the loss.

    `resource`: as it is stored. If admission or the programs have rewritten a field there, it is not followed.
    """
    for whole, value, _ in map(parse_change, changes):
        for path, leaf in _leaves(value, tuple(whole)):
            name = _SYNONYMS.get(path[-1], path[-1])
            is_copied = name in _KINDS_WITH_FIELD and isinstance(leaf, str) == (name in _STRINGS)
            if not is_copied or value_at(resource, path) != leaf:
                continue
            targets = _targets(name, path, resource, objects)
            is_judged = targets and _always_applies(name, path, leaf, resource, schema)
            if is_judged and _is_lost(name, path, resource, targets, objects):
                target = f"{targets[0]['kind']} {targets[0]['metadata']['name']}"
                yield ".".join(path), ".".join(whole), f"is {json.dumps(leaf)}, but does not reach {target}"


def _targets(name: str, path: Path, resource: Document, objects: Sequence[Document]) -> list[Document]:
    """Return the objects that have a field with this name, and that the field is meant for."""
    kinds, named = _KINDS_WITH_FIELD[name], kind_named_in(path)
    if name in _PORTS and named == "Service":
        kinds = ("Service",)
    elif named and named not in kinds:
        return []
    may_be_container = name in (*_OF_CONTAINERS, *_OF_PROBES)
    own = objects_of_component(path, resource, objects, may_be_container=may_be_container)
    own = [each for each in own if each["kind"] in ([named] if named else kinds)]
    if name == "type":  # A headless Service has no other type.
        is_of_service = path[-1] == "serviceType" or "".join(path[-2:-1]).lower() == "service"
        return [each for each in own if is_of_service and each["spec"].get("clusterIP") != "None"]
    return own


def _always_applies(name: str, path: Path, value: Any, resource: Document, schema: Document) -> bool:
    """Whether nothing suggests that the field means something else, or that another field wins over it."""
    own, block = field_schema(schema, path), field_schema(schema, path[:-1]).get("properties") or {}
    is_supported = own or (name == "image" and not block)  # Without a schema, only the samples' images are changed.
    is_conditional = name not in _OF_PROBES and _CONDITIONAL.search(own.get("description", "").partition("\n\n")[0])
    if is_conditional or not is_supported:
        return False
    if bool(value) == (name in _TRUE_IF_UNSET):  # An object may leave out a value that is the default.
        return False
    if name in _OF_PROBES:
        return "probe" in ".".join(path).lower()
    if name in _PORTS:  # In the block of a component, it may be the port of a server to which the component connects.
        if "ports" in path and _MERGED.search(
            field_schema(schema, path[: path.index("ports") + 1]).get("description", "")
        ):
            return False
        is_of_server = name == "port" and (len(path) > 2 or "host" in block) and "ports" not in path
        return value in INVENTED_PORTS and (bool(kind_named_in(path)) or not is_of_server)
    if name == "replicas" and any(_MODE.fullmatch(each.lower()) for each in block):
        return False
    component = component_of(path)
    namesakes = (other for other, _ in _leaves(resource.get("spec"), ("spec",)) if other != path)
    return not any(
        _SYNONYMS.get(each[-1], each[-1]) == name and component_of(each)[: len(component)] == component
        for each in namesakes
        if name != "type" or kind_named_in(each) == "Service"
    )


def _is_lost(
    name: str, path: Path, resource: Document, targets: Sequence[Document], objects: Sequence[Document]
) -> bool:
    value = value_at(resource, path)
    text, kinds = re.escape(json.dumps(value).strip('"')), {each["kind"] for each in objects}
    if name in _OF_PROBES:
        return _is_lost_by_probes(path, resource, targets)
    if name == "image":
        return _is_lost_image(path, resource, objects)
    if name in _PORTS:
        may_be_hidden = "Secret" in kinds and targets[0]["kind"] != "Service"
        return not (may_be_hidden or any(re.search(rf"(?<!\d){text}(?!\d)", _contents(each)) for each in objects))
    # The program may divide the replicas among workloads, add a primary to them, or leave them to an autoscaler.
    is_single_pod = [each["spec"].get("replicas") for each in targets] == [1] and kinds.isdisjoint(_OTHER_SCALERS)
    if name == "replicas" and not is_single_pod:
        return False
    carriers = [each for each in objects if each["kind"] == "ConfigMap" or "." in _group_of(each)]
    pattern = re.compile(rf"{name}\w*\W+(value\W+)?{text}\b", re.IGNORECASE)
    return not any(pattern.search(_contents(each)) for each in (*targets, *carriers))


def _is_lost_image(path: Path, resource: Document, objects: Sequence[Document]) -> bool:
    """Whether no object has the name of an image. A program may replace its registry, and a tag by another field."""
    name = value_at(resource, path).partition("@")[0].rpartition("/")[2]
    if any(_VERSION.search(each[-1]) for each, _ in _leaves(resource.get("spec"), ())):
        name = name.partition(":")[0]
    return not any(name in _contents(each) for each in objects)


def _is_lost_by_probes(path: Path, resource: Document, targets: Sequence[Document]) -> bool:
    """Whether no probe has a setting. Without a handler, the settings need not lead to a probe."""
    sort = "".join(_PROBE.findall(".".join(path).lower())[-1:])
    fields = (field for each in targets for field in _leaves(each["spec"], ()))
    settings = [(own[-1], leaf) for own, leaf in fields if len(own) > 1 and re.fullmatch(rf"{sort}\w*Probe", own[-2])]
    has_handler = not {"exec", "httpGet", "tcpSocket", "grpc"}.isdisjoint(value_at(resource, path[:-1]))
    return bool(settings or has_handler) and (path[-1], value_at(resource, path)) not in settings


def _group_of(document: Document) -> str:
    return str(document.get("apiVersion", "").rpartition("/")[0])


def _contents(document: Document) -> str:
    return json.dumps([document.get("spec"), document.get("data")])


def _leaves(value: Any, path: Path) -> Iterator[tuple[Path, Any]]:
    """Yield the strings, numbers and booleans in a value, each with its path."""
    if isinstance(value, dict | list):
        for name, part in value.items() if isinstance(value, dict) else enumerate(value):
            yield from _leaves(part, (*path, str(name)))
    elif value is not None:
        yield path, value
