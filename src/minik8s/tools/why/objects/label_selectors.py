"""Finds the pods that a selector of labels was meant for, if it selects none. Pure."""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

import msgspec

from minik8s.api.documents import Document, is_active, labels_of, name_of, namespace_of
from minik8s.api.syntax.selectors import format_labels, label_selector_matches
from minik8s.tools.why.objects.cluster_objects import ClusterObjects, display_name, key_of, similar_name
from minik8s.tools.why.objects.pod_template import template_of

Labels = Mapping[str, str]
_OF_CONTROLLERS = ("pod-template-hash", "controller-revision-hash", "pod-template-generation")
_OF_NODES = "topology.kubernetes.io/"  # The API server copies these labels from the node.


class NearlySelectedPods(msgspec.Struct, frozen=True):
    """The pods that come closest to a selector, and the labels that select them."""

    text: str  # continues «no pod has the labels …; »
    labels: Labels | None = None  # None if no selector reaches them
    assumption: str = ""  # "" if the selector has a typing error


class _Likeness(NamedTuple):
    """How much the pod of a workload resembles a selector. Earlier fields count for more."""

    has_labels_on_workload: bool
    shared_labels: int
    shared_values: int  # under other keys, or as the name of the workload
    has_name: bool  # that of the object with the selector


def has_labels(document: Document, labels: Labels) -> bool:
    """Whether an object or a pod template has all these labels."""
    return labels.items() <= labels_of(document).items()


def selects(service: Document, pod: Document) -> bool:
    """Whether the selector of a Service matches a pod or a pod template. Without a selector, it matches none."""
    selector = service["spec"].get("selector")
    return bool(selector) and has_labels(pod, selector)


def active_pods_behind(service: Document, objects: ClusterObjects) -> list[Document]:
    """Returns the pods that a Service selects, without those that have ended or are being deleted."""
    selector = service["spec"].get("selector")
    return list(filter(is_active, objects.list_labelled(selector, "pods", namespace_of(service)))) if selector else []


def selected_workload_at_zero(selector: Document | None, namespace: str, objects: ClusterObjects) -> Document | None:
    """Returns a workload that is scaled to zero, and whose pods a label selector would match."""
    for resource in ("deployments.apps", "statefulsets.apps"):
        for workload in objects.list_objects(resource, namespace):
            spec = workload["spec"]
            if spec.get("replicas") == 0 and label_selector_matches(selector, labels_of(spec["template"])):
                return workload
    return None


def find_nearly_selected_pods(selector: Labels, owner: Document, objects: ClusterObjects) -> NearlySelectedPods | None:
    """Returns the pods that the selector of `owner` nearly selects; None if no pod resembles it."""
    namespace = namespace_of(owner)
    pods = list(filter(is_active, objects.list_objects("pods", namespace)))
    corrected = _corrected_spelling(selector, pods)
    if len(corrected) == len(selector) and any(has_labels(pod, corrected) for pod in pods):
        return NearlySelectedPods(f"pods have {format_labels(corrected)}", corrected)
    nearest = _nearest_workload(selector, name_of(owner), pods, objects)
    matching = [pod for pod in objects.list_objects("pods") if is_active(pod) and has_labels(pod, selector)]
    elsewhere = set(map(namespace_of, matching)) - {namespace}
    if not elsewhere:
        return nearest
    text = (
        f"such pods are in the namespace {', '.join(sorted(elsewhere)[:3])}, "
        f"but a {owner['kind']} only selects pods of its own namespace"
    )
    return msgspec.structs.replace(nearest, text=f"{nearest.text}; {text}") if nearest else NearlySelectedPods(text)


def label_difference(selector: Labels, pod: Document) -> str:
    """Returns how a pod differs from a selector: `version=1 instead of version=2, and no label tier`."""
    labels = labels_of(pod)
    return ", and ".join(
        f"{key}={labels[key]} instead of {key}={value}" if key in labels else f"no label {key}"
        for key, value in selector.items()
        if labels.get(key) != value
    )


def _nearest_workload(
    selector: Labels, name: str, pods: Sequence[Document], objects: ClusterObjects
) -> NearlySelectedPods | None:
    """Returns the only workload that shares most with the selector: labels, values under other keys, or the name."""
    pod_by_workload = {key_of(template_of(pod, objects).owner): pod for pod in pods}
    candidates = [(_likeness(selector, name, pod, objects), pod) for pod in pod_by_workload.values()]
    best = max((likeness for likeness, _ in candidates), default=None)
    nearest = [pod for likeness, pod in candidates if likeness == best]
    if best is None or len(nearest) != 1:
        return None

    (pod,) = nearest
    return _describe_nearest(selector, pod, template_of(pod, objects).owner, best)


def _describe_nearest(selector: Labels, pod: Document, owner: Document, likeness: _Likeness) -> NearlySelectedPods:
    written = {key: value for key, value in labels_of(pod).items() if not key.startswith((*_OF_CONTROLLERS, _OF_NODES))}
    whose = f"the pod {name_of(owner)} has" if owner is pod else f"the pods of {display_name(owner)} have"
    if not any(likeness):
        return NearlySelectedPods(f"{whose} {format_labels(written) if written else 'no labels'}")
    text = f"{whose} {label_difference(selector, pod) if likeness.shared_labels else format_labels(written)}"
    if likeness.has_labels_on_workload:
        text += f". The {owner['kind']} has the selector's labels, but only those of its pod template count"
    labels = (owner["spec"].get("selector") or {}).get("matchLabels") or written
    return NearlySelectedPods(text, labels or None, f"it is meant for {display_name(owner)}")


def _likeness(selector: Labels, name: str, pod: Document, objects: ClusterObjects) -> _Likeness:
    owner = template_of(pod, objects).owner
    values = {*labels_of(pod).values(), name_of(owner)}
    return _Likeness(
        has_labels_on_workload=has_labels(owner, selector),
        shared_labels=len(selector.items() & labels_of(pod).items()),
        shared_values=len(values.intersection(selector.values())),
        has_name=name in values,
    )


def _corrected_spelling(selector: Labels, pods: Sequence[Document]) -> Labels:
    """Returns a selector with the spelling of the pods' labels; "" stands for a key or value without a similar one."""
    labels = {pair for pod in pods for pair in labels_of(pod).items()}
    keys = {key for key, _ in labels}
    corrected = {}
    for written_key, value in selector.items():
        key = written_key if written_key in keys else similar_name(written_key, keys)
        values = {label_value for other, label_value in labels if other == key}
        corrected[key] = value if value in values else similar_name(value, values)
    return corrected
