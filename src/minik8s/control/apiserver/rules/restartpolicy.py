"""Validation of the restart policies and resize policies of single containers."""

from typing import Any

from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.validation_causes import duplicate, invalid, not_supported, required
from minik8s.control.apiserver.bodies.validation_causes import too_many, validate_one_of
from minik8s.control.apiserver.rules.podcontext import is_sidecar

_POLICIES = ("Always", "Never", "OnFailure")
_ACTIONS = ("Restart", "RestartAllContainers")
_OPERATORS = ("In", "NotIn")
_RULES_MAX = 20
_EXIT_CODES_MAX = 255
_RESIZABLE_RESOURCES = ("cpu", "memory")
_RESIZE_POLICIES = ("NotRequired", "RestartContainer")


def validate_container_restart(container: Document, path: str, *, is_init: bool = False) -> list[Cause]:
    """Returns errors for the restartPolicy and restartPolicyRules of a container."""
    rules = container.get("restartPolicyRules", ())
    if "restartPolicy" in container:
        causes = validate_one_of(f"{path}.restartPolicy", container["restartPolicy"], _POLICIES)
    elif not rules:
        return []
    else:
        causes = [required(f"{path}.restartPolicy", "must specify restartPolicy when restart rules are used")]
        if is_init:  # Upstream stops here for an init container, but goes on to the rules of a regular one.
            return causes

    if len(rules) > _RULES_MAX:
        causes.append(too_many(f"{path}.restartPolicyRules", len(rules), _RULES_MAX))
    for index, rule in enumerate(rules):
        causes += _validate_restart_rule(rule, f"{path}.restartPolicyRules[{index}]")
    return causes


def _validate_restart_rule(rule: Document, path: str) -> list[Cause]:
    causes = validate_one_of(f"{path}.action", rule.get("action", ""), _ACTIONS)
    codes = rule.get("exitCodes")
    if codes is None:
        return [*causes, required(f"{path}.exitCodes", "must be specified")]
    causes += validate_one_of(f"{path}.exitCodes.operator", codes.get("operator", ""), _OPERATORS)
    if (count := len(codes.get("values", ()))) > _EXIT_CODES_MAX:
        causes.append(too_many(f"{path}.exitCodes.values", count, _EXIT_CODES_MAX))
    return causes


def validate_resize_policy(policies: list[Document], path: str, *, pod_restarts: str) -> list[Cause]:
    """Returns errors for the resizePolicy of a container. `pod_restarts` is the restartPolicy of the pod."""
    causes: list[Cause] = []
    earlier_names = set()
    for index, policy in enumerate(policies):
        name = policy.get("resourceName", "")
        action = policy.get("restartPolicy", "")
        if name in earlier_names:
            causes.append(duplicate(f"{path}[{index}]", name))
        earlier_names.add(name)
        for value, supported in ((name, _RESIZABLE_RESOURCES), (action, _RESIZE_POLICIES)):
            if not value:
                causes.append(required(path))
            elif value not in supported:
                causes.append(not_supported(path, value, supported))
        if pod_restarts == "Never" and action != "NotRequired":
            causes.append(invalid(path, action, "must be 'NotRequired' when pod `restartPolicy` is 'Never'"))
    return causes


def validate_init_resize_policy(container: Document, path: str) -> list[Cause]:
    """Returns errors for an init container (no sidecar) that a resize would restart."""
    if is_sidecar(container):
        return []
    why = "must not be set to 'RestartContainer' for non-sidecar initContainers"
    return [
        invalid(f"{path}.resizePolicy[{index}].restartPolicy", "RestartContainer", why)
        for index, policy in enumerate(container.get("resizePolicy", ()))
        if policy.get("restartPolicy") == "RestartContainer"
    ]


def has_restart_all_containers_rule(spec: Document) -> bool:
    """Whether a rule of any container can restart all containers of the pod."""
    return any(
        rule.get("action") == "RestartAllContainers"
        for part in ("initContainers", "containers")
        for container in spec.get(part, ())
        for rule in container.get("restartPolicyRules", ())
    )


def may_restart(container: Document, spec: Document, exit_code: int) -> bool:
    """Whether a container that terminated with this exit code is restarted."""
    if "restartPolicy" in container:
        rules = container.get("restartPolicyRules", ())
        if any(_matches_exit_code(rule.get("exitCodes"), exit_code) for rule in rules):
            return True
        if container["restartPolicy"] in _POLICIES:
            return _policy_restarts_on_exit_code(container["restartPolicy"], exit_code)
    return _policy_restarts_on_exit_code(spec.get("restartPolicy", "Always"), exit_code)


def _matches_exit_code(codes: Any, exit_code: int) -> bool:
    if codes is None:
        return False
    is_listed = exit_code in codes.get("values", ())
    return is_listed if codes.get("operator") == "In" else not is_listed


def _policy_restarts_on_exit_code(policy: str, exit_code: int) -> bool:
    return policy == "Always" or (policy == "OnFailure" and exit_code != 0)
