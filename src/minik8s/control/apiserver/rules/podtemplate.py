"""Pod templates and pod selectors of workloads: defaults and validation."""

from functools import partial

from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.syntax.selectors import label_selector_matches
from minik8s.api.validation_causes import forbidden, invalid, not_supported, required, validate_until_cause_limit
from minik8s.control.apiserver.bodies.validation_causes import validate_immutable, validate_non_negative
from minik8s.control.apiserver.rules.labelselector import validate_label_selector
from minik8s.control.apiserver.rules.objectmeta import validate_annotations, validate_labels
from minik8s.control.apiserver.rules.podannotations import (
    drop_obsolete_annotations,
    validate_pod_annotations,
    validate_profiles_match_fields,
)
from minik8s.control.apiserver.rules.podspec import default_pod_spec, validate_pod_spec


def default_template(spec: Document) -> None:
    """Fills in the defaults of the pod template in a workload's spec."""
    template = spec.setdefault("template", {})
    drop_obsolete_annotations(template.setdefault("metadata", {}))
    default_pod_spec(template.setdefault("spec", {}))


def validate_workload(spec: Document, path: str = "spec", *, owner: str = "ReplicaSet") -> list[Cause]:
    """Returns errors for replicas, selector and template. `owner` is the kind, for messages."""
    causes = validate_non_negative(f"{path}.replicas", spec.get("replicas", 0))
    causes += validate_non_negative(f"{path}.minReadySeconds", spec.get("minReadySeconds", 0))
    selector = spec.get("selector")
    template = spec.get("template", {})
    # As upstream, messages for ReplicaSets say "deployment" here.
    causes += validate_selector(selector, f"{path}.selector", noun="deployment")
    if not is_valid_selector(selector):
        return [*causes, invalid(f"{path}.selector", selector, "invalid label selector")]
    causes += validate_selector_matches(template, selector, f"{path}.template")
    causes += validate_template(template, f"{path}.template")
    return causes + validate_restart_policy_always(template.get("spec", {}), f"{path}.template.spec", owner=owner)


def validate_selector(selector: Document | None, path: str, *, noun: str) -> list[Cause]:
    """Returns errors for the selector of a workload, which must not be empty.

    `noun` is the kind in upstream's messages.
    """
    if selector is None:
        return [required(path)]
    causes = validate_label_selector(selector, path)
    if not selector.get("matchLabels") and not selector.get("matchExpressions"):
        causes.append(invalid(path, selector, f"empty selector is invalid for {noun}"))
    return causes


def validate_selector_unchanged(new: Document, old: Document) -> list[Cause]:
    """Returns an error if the selector of a workload changes."""
    return validate_immutable("spec.selector", new["spec"].get("selector"), old["spec"].get("selector"))


def is_valid_selector(selector: Document | None) -> bool:
    """Whether a selector is valid."""
    return selector is None or not validate_until_cause_limit(partial(validate_label_selector, selector, ""))


def validate_selector_matches(template: Document, selector: Document | None, path: str) -> list[Cause]:
    """Returns an error if the selector does not match the labels of the template."""
    labels = template.get("metadata", {}).get("labels", {})
    # As upstream, a missing selector matches nothing, and an empty one everything.
    if selector is None or (selector and not label_selector_matches(selector, labels)):
        sorted_labels = dict(sorted(labels.items())) or None
        return [invalid(f"{path}.metadata.labels", sorted_labels, "`selector` does not match template `labels`")]
    return []


def validate_template(template: Document, path: str) -> list[Cause]:
    """Returns errors for a pod template."""
    metadata = template.get("metadata", {})
    spec = template.get("spec", {})
    annotations = metadata.get("annotations", {})
    causes = validate_labels(metadata.get("labels", {}), f"{path}.labels")
    if annotations:
        causes += validate_annotations(annotations, f"{path}.annotations")
        causes += validate_pod_annotations(annotations, spec, f"{path}.annotations")
    causes += validate_pod_spec(spec, f"{path}.spec")
    causes += validate_profiles_match_fields(annotations, spec, f"{path}.spec")
    if spec.get("ephemeralContainers"):
        why = "ephemeral containers not allowed in pod template"
        causes.append(forbidden(f"{path}.spec.ephemeralContainers", why))
    return causes


def validate_restart_policy_always(spec: Document, path: str, *, owner: str) -> list[Cause]:
    """Returns errors for a template whose restartPolicy is not Always."""
    causes = []
    if spec.get("restartPolicy") in ("Never", "OnFailure"):
        causes.append(not_supported(f"{path}.restartPolicy", spec["restartPolicy"], ["Always"]))
    if "activeDeadlineSeconds" in spec:
        causes.append(forbidden(f"{path}.activeDeadlineSeconds", f"activeDeadlineSeconds in {owner} is not Supported"))
    return causes
