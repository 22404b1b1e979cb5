"""The admission plugin PodSecurity: enforces the Pod Security Standards, which namespaces select by labels:

    pod-security.kubernetes.io/{enforce,audit,warn}: privileged | baseline | restricted
    pod-security.kubernetes.io/{enforce,audit,warn}-version: latest | v1.N

As k8s.io/pod-security-admission: `enforce` rejects pods; for workloads with a pod template (Deployments, Jobs, …), only
`audit` and `warn` apply. Without a label of its own, `warn` follows a stricter label `enforce`. When a namespace
becomes stricter, the response warns about existing pods that violate the new level. `pod_security_standards` defines
the levels.
"""

import re
from collections.abc import Mapping, Sequence

import msgspec

from minik8s.api import errors
from minik8s.api.documents import Document, controller_of, name_of, spec_of
from minik8s.api.errors import Cause
from minik8s.api.validation_causes import invalid
from minik8s.control.apiserver.admission.pod_security_standards import LATEST, find_pod_violations
from minik8s.control.apiserver.bodies.validation_causes import duplicate_indices
from minik8s.control.apiserver.request.admission import AdmissionAttributes, AdmissionPlugin

PREFIX = "pod-security.kubernetes.io/"
LEVELS = ("privileged", "baseline", "restricted")
_MODES = ("enforce", "audit", "warn")
_VERSION = re.compile(r"v1\.(0|[1-9][0-9]{0,8})")  # v1.36
_PODS_MAX = 3000  # as upstream: existing pods that are checked when a namespace becomes stricter
# Kinds with a pod template → the path of the template.
_TEMPLATES: dict[tuple[str, str], tuple[str, ...]] = {
    ("", "replicationcontrollers"): ("spec", "template"),
    ("", "podtemplates"): ("template",),
    ("apps", "replicasets"): ("spec", "template"),
    ("apps", "deployments"): ("spec", "template"),
    ("apps", "statefulsets"): ("spec", "template"),
    ("apps", "daemonsets"): ("spec", "template"),
    ("batch", "jobs"): ("spec", "template"),
    ("batch", "cronjobs"): ("spec", "jobTemplate", "spec", "template"),
}
_CHECKED_RESOURCES = (
    "namespaces",
    "pods",
    "pods/ephemeralcontainers",
    "pods/resize",
    *(f"{plural}.{group}" if group else plural for group, plural in _TEMPLATES),
)


class SecurityStandard(msgspec.Struct, frozen=True):
    """A level of the Pod Security Standards, as defined by one Kubernetes release."""

    level: str = "privileged"
    version: str = "latest"

    def __str__(self) -> str:
        return f"{self.level}:{self.version}"

    def find_violations(self, metadata: Document, spec: Document) -> list[tuple[str, str]]:
        """Returns the violations of a pod as (reason, detail)."""
        minor = LATEST if self.version == "latest" else int(self.version.removeprefix("v1."))
        return find_pod_violations(self.level, minor, metadata.get("annotations") or {}, spec)


class PodSecurityConfig(msgspec.Struct, frozen=True):
    """Upstream's PodSecurityConfiguration: the levels of namespaces without labels, and exemptions."""

    defaults: Mapping[str, SecurityStandard] = msgspec.field(default_factory=dict)  # by mode
    exempt_users: Sequence[str] = ()
    exempt_namespaces: Sequence[str] = ()
    exempt_runtime_classes: Sequence[str] = ()


class PodSecurity(AdmissionPlugin):
    """Checks pods, workloads and namespaces against the Pod Security Standards, after all mutation."""

    on_create = on_update = _CHECKED_RESOURCES

    def __init__(self, config: PodSecurityConfig | None = None) -> None:
        self._config = config or PodSecurityConfig()

    async def validate(self, document: Document, attributes: AdmissionAttributes) -> None:
        """Raises StatusError Forbidden for a pod, Invalid for a namespace's labels."""
        group_and_plural = (attributes.resource.group, attributes.resource.plural)
        if group_and_plural == ("", "namespaces"):
            await self._validate_namespace(document, attributes)
        elif group_and_plural == ("", "pods"):
            if attributes.old is None or _is_significant_update(document, attributes.old):
                await self._validate_pod(document["metadata"], document.get("spec", {}), attributes, is_enforced=True)
        else:
            template = _pod_template(document, _TEMPLATES[group_and_plural])
            if template:
                await self._validate_pod(
                    template.get("metadata", {}), template.get("spec", {}), attributes, is_enforced=False
                )

    async def _validate_pod(
        self, metadata: Document, spec: Document, attributes: AdmissionAttributes, *, is_enforced: bool
    ) -> None:
        if exemption := self._exemption(spec, attributes):
            attributes.audit_annotations["pod-security.kubernetes.io/exempt"] = exemption
            return

        namespace = await attributes.reader.cached("namespaces", "", attributes.namespace)
        standards, _ = self._namespace_standards(namespace or {"metadata": {}})
        if is_enforced:
            enforced = standards["enforce"]
            attributes.audit_annotations["pod-security.kubernetes.io/enforce-policy"] = str(enforced)
            if findings := enforced.find_violations(metadata, spec):
                raise attributes.forbidden_error(f'violates PodSecurity "{enforced}": {_format_violations(findings)}')

        if findings := standards["audit"].find_violations(metadata, spec):
            violations = f'would violate PodSecurity "{standards["audit"]}": {_format_violations(findings)}'
            attributes.audit_annotations["pod-security.kubernetes.io/audit-violations"] = violations
        if is_enforced and standards["warn"] == standards["enforce"]:
            return  # The pod has just passed these checks.
        if findings := standards["warn"].find_violations(metadata, spec):
            attributes.warn(f'would violate PodSecurity "{standards["warn"]}": {_format_violations(findings)}')

    def _exemption(self, spec: Document, attributes: AdmissionAttributes) -> str:
        """Returns why a pod is not checked, as the audit log has it, or ""."""
        if attributes.namespace in self._config.exempt_namespaces:
            return "namespace"
        if attributes.user_name in self._config.exempt_users:
            return "user"
        if spec.get("runtimeClassName") in self._config.exempt_runtime_classes:
            return "runtimeClass"
        return ""

    async def _validate_namespace(self, document: Document, attributes: AdmissionAttributes) -> None:
        standards, label_errors = self._namespace_standards(document)
        if attributes.old is None:
            if label_errors:
                raise errors.invalid("Namespace", "", attributes.name, label_errors)
            return

        old_standards, old_errors = self._namespace_standards(attributes.old)
        if label_errors and label_errors != old_errors:  # Errors that it already had do not block an update.
            raise errors.invalid("Namespace", "", attributes.name, label_errors)

        new = standards["enforce"]
        old = old_standards["enforce"]
        is_relaxed = new.version == old.version and LEVELS.index(new.level) <= LEVELS.index(old.level)
        if new == old or is_relaxed or attributes.name in self._config.exempt_namespaces:
            return
        pods = await attributes.reader.list("pods", attributes.name)
        for warning in self._existing_pod_warnings(attributes.name, new, pods):
            attributes.warn(warning)

    def _existing_pod_warnings(self, namespace: str, standard: SecurityStandard, pods: Sequence[Document]) -> list[str]:
        """Returns warnings about existing pods that violate the new level.

        Of the pods of one controller, all but the first are checked last, because they are alike.
        """
        pods = [pod for pod in pods if spec_of(pod).get("runtimeClassName") not in self._config.exempt_runtime_classes]
        names_by_reasons: dict[str, list[str]] = {}
        for pod in _sample_of_workloads(pods):
            reasons = ", ".join(reason for reason, _ in standard.find_violations(pod["metadata"], spec_of(pod)))
            names_by_reasons.setdefault(reasons, []).append(name_of(pod))
        lines = [f"{_summarize_pod_names(names)}: {reasons}" for reasons, names in names_by_reasons.items() if reasons]

        level = "new PodSecurity enforce level"
        headings = []
        if len(pods) > _PODS_MAX:
            headings.append(f"{level} only checked against the first {_PODS_MAX} of {len(pods)} existing pods")
        if lines:
            headings.append(f'existing pods in namespace "{namespace}" violate the {level} "{standard}"')
        return headings + sorted(lines)

    def _namespace_standards(self, namespace: Document) -> tuple[dict[str, SecurityStandard], list[Cause]]:
        """Returns the levels of a namespace by mode, and the errors in its labels. As upstream's PolicyToEvaluate."""
        labels = namespace["metadata"].get("labels") or {}
        standards = {}
        label_errors = []
        for mode in _MODES:
            default = self._config.defaults.get(mode, SecurityStandard())
            level = labels.get(f"{PREFIX}{mode}", default.level)
            version = labels.get(f"{PREFIX}{mode}-version", default.version)
            if level not in LEVELS:
                why = f"must be one of {', '.join(LEVELS)}"
                label_errors.append(invalid(f"metadata.labels[{PREFIX}{mode}]", level, why))
                # An invalid level is enforced as the strictest one, but causes no warnings and audit entries.
                level = "restricted" if mode == "enforce" else "privileged"
            if not is_valid_version(version):
                why = 'must be "latest" or "v1.x"'
                label_errors.append(invalid(f"metadata.labels[{PREFIX}{mode}-version]", version, why))
                version = "latest"
            standards[mode] = SecurityStandard(level, version)

        standards["warn"] = _warn_standard(labels, enforce=standards["enforce"], warn=standards["warn"])
        return standards, label_errors


def is_valid_version(text: str) -> bool:
    """Whether the text is a version of the standards: `latest` or `v1.N`."""
    return text == "latest" or _VERSION.fullmatch(text) is not None


def _warn_standard(labels: Mapping[str, str], *, enforce: SecurityStandard, warn: SecurityStandard) -> SecurityStandard:
    """Returns the standard for warnings. Without a label of its own, it follows a stricter label `enforce`."""
    has_only_enforce = f"{PREFIX}enforce" in labels and f"{PREFIX}warn" not in labels
    if has_only_enforce and LEVELS.index(enforce.level) > LEVELS.index(warn.level):
        version = warn.version if f"{PREFIX}warn-version" in labels else enforce.version
        return SecurityStandard(enforce.level, version)
    return warn


def _pod_template(workload: Document, path: Sequence[str]) -> Document:
    """Returns the pod template at a path of a workload; empty if there is none."""
    template = workload
    for field in path:
        template = template.get(field) or {}
    return template


def _format_violations(violations: Sequence[tuple[str, str]]) -> str:
    return ", ".join(f"{reason} ({detail})" if detail else reason for reason, detail in violations)


def _sample_of_workloads(pods: Sequence[Document]) -> list[Document]:
    """Returns at most _PODS_MAX pods. The further replicas of a controller are the first to be left out."""
    owners = map(controller_of, pods)
    # A pod without a controller is a workload of its own, which its index identifies.
    workload_ids = (owner.get("uid") if owner else index for index, owner in enumerate(owners))
    further_replicas = duplicate_indices(workload_ids)
    ranking = sorted(range(len(pods)), key=lambda index: index in further_replicas)
    return [pods[index] for index in ranking[:_PODS_MAX]]


def _summarize_pod_names(names: Sequence[str]) -> str:
    others = len(names) - 1
    if not others:
        return names[0]
    return f"{min(names)} (and {others} other pod{'s' if others > 1 else ''})"


def _is_significant_update(new: Document, old: Document) -> bool:
    """Whether an update changes fields that the checks read: images, or added containers."""
    return _images(new) != _images(old)


def _images(pod: Document) -> list[tuple[str | None, str | None]]:
    """Returns the name and the image of each container."""
    images = []
    for field in ("initContainers", "containers", "ephemeralContainers"):
        for container in pod.get("spec", {}).get(field, ()):
            images.append((container.get("name"), container.get("image")))
    return images
