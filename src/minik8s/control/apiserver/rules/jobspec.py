"""The spec of a Job, or of a CronJob's jobTemplate: defaults and validation."""

from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.validation_causes import invalid, not_supported, required
from minik8s.control.apiserver.bodies.validation_causes import too_long, validate_non_negative, validate_one_of
from minik8s.control.apiserver.rules.domain_prefixed_path import validate_domain_path
from minik8s.control.apiserver.rules.jobpolicies import validate_failure_policy, validate_success_policy
from minik8s.control.apiserver.rules.podtemplate import validate_template

_NON_NEGATIVE_FIELDS = (
    "parallelism",
    "completions",
    "activeDeadlineSeconds",
    "backoffLimit",
    "ttlSecondsAfterFinished",
    "backoffLimitPerIndex",
    "maxFailedIndexes",
)
_INDEXED_MAX = 100_000  # limit of parallelism and maxFailedIndexes of an Indexed Job
_MANY_COMPLETIONS = 100_000
_INDEXED_MAX_IF_MANY = 10_000  # the same limit for a Job with more than `_MANY_COMPLETIONS`
_MANAGER_BYTES_MAX = 63
_AT_MOST = "must be less than or equal to"
_RESTART_POLICIES = ("OnFailure", "Never")


def validate_job_spec(spec: Document, path: str) -> list[Cause]:
    """Returns errors for the spec, except for the selector, whose rules differ between Jobs and CronJobs."""
    causes = []
    for name in _NON_NEGATIVE_FIELDS:
        causes += validate_non_negative(f"{path}.{name}", spec.get(name, 0))
    if "maxFailedIndexes" in spec and "backoffLimitPerIndex" not in spec:
        causes.append(required(f"{path}.backoffLimitPerIndex", "when maxFailedIndexes is specified"))
    if "managedBy" in spec:
        causes += _validate_managed_by(spec["managedBy"], f"{path}.managedBy")

    mode = spec.get("completionMode", "NonIndexed")
    causes += validate_one_of(f"{path}.completionMode", mode, ("NonIndexed", "Indexed"))
    if mode == "Indexed":
        causes += _validate_indexed_job(spec, path)
    elif mode == "NonIndexed":
        for field in ("backoffLimitPerIndex", "maxFailedIndexes"):
            if field in spec:
                causes.append(invalid(f"{path}.{field}", spec[field], "requires indexed completion mode"))

    if "podFailurePolicy" in spec:
        causes += validate_failure_policy(spec, f"{path}.podFailurePolicy")
    if "successPolicy" in spec:
        causes += validate_success_policy(spec, f"{path}.successPolicy")
    if "podReplacementPolicy" in spec:
        policies = ("Failed",) if "podFailurePolicy" in spec else ("Failed", "TerminatingOrFailed")
        causes += validate_one_of(f"{path}.podReplacementPolicy", spec["podReplacementPolicy"], policies)
    causes += validate_template(spec.get("template", {}), f"{path}.template")
    return causes + _validate_restart_policy(spec, f"{path}.template.spec.restartPolicy")


def _validate_managed_by(manager: str, path: str) -> list[Cause]:
    if not manager:
        return [required(path)]
    causes = validate_domain_path(manager, path)
    if len(manager) > _MANAGER_BYTES_MAX:
        causes.append(too_long(path, _MANAGER_BYTES_MAX))
    return causes


def _validate_indexed_job(spec: Document, path: str) -> list[Cause]:
    """Returns errors for an Indexed Job with too many indexes."""
    completions = spec.get("completions")
    failed_max = spec.get("maxFailedIndexes")
    parallelism = spec.get("parallelism", 0)
    causes = []
    if completions is None:
        causes.append(required(f"{path}.completions", "when completion mode is Indexed"))
    if parallelism > _INDEXED_MAX:
        why = f"{_AT_MOST} {_INDEXED_MAX} when completion mode is Indexed"
        causes.append(invalid(f"{path}.parallelism", parallelism, why))
    if failed_max is not None:
        if completions is not None and failed_max > completions:
            causes.append(invalid(f"{path}.maxFailedIndexes", failed_max, f"{_AT_MOST} completions"))
        if failed_max > _INDEXED_MAX:
            causes.append(invalid(f"{path}.maxFailedIndexes", failed_max, f"{_AT_MOST} {_INDEXED_MAX}"))
    if (completions or 0) > _MANY_COMPLETIONS and "backoffLimitPerIndex" in spec:
        causes += _validate_limits_for_many_indexes(spec, path)
    return causes


def _validate_limits_for_many_indexes(spec: Document, path: str) -> list[Cause]:
    """Returns errors for the stricter limits of a Job with very many completions and a backoff limit per index."""
    causes = []
    if spec.get("maxFailedIndexes") is None:
        why = f"must be specified when completions is above {_MANY_COMPLETIONS}"
        causes.append(required(f"{path}.maxFailedIndexes", why))
    condition = f"when completions are above {_MANY_COMPLETIONS} and used with backoff limit per index"
    for name in ("parallelism", "maxFailedIndexes"):
        value = spec.get(name) or 0
        if value > _INDEXED_MAX_IF_MANY:
            causes.append(invalid(f"{path}.{name}", value, f"{_AT_MOST} {_INDEXED_MAX_IF_MANY} {condition}"))
    return causes


def _validate_restart_policy(spec: Document, path: str) -> list[Cause]:
    """Returns errors for a restartPolicy with which the Job would never end."""
    policy = spec.get("template", {}).get("spec", {}).get("restartPolicy", "")
    if policy in ("", "Always"):  # Always is the default.
        return [required(path, 'valid values: "OnFailure", "Never"')]
    if policy not in _RESTART_POLICIES:
        return [not_supported(path, policy, _RESTART_POLICIES)]
    if "podFailurePolicy" in spec and policy != "Never":
        return [invalid(path, policy, 'only "Never" is supported when podFailurePolicy is specified')]
    return []


def forbid_job_template_selector(spec: Document, path: str) -> list[Cause]:
    """Returns errors for a jobTemplate with a selector, which CronJobs do not support."""
    causes = []
    if "selector" in spec:
        causes.append(invalid(f"{path}.selector", spec["selector"], "`selector` will be auto-generated"))
    if spec.get("manualSelector"):
        causes.append(not_supported(f"{path}.manualSelector", spec["manualSelector"], ["nil", "false"]))
    return causes
