"""Hides the values of environment variables in the reports about a copy, as they often hold credentials. Pure."""

import re
from collections.abc import Iterator
from typing import Any

from msgspec.structs import replace

from minik8s.api.documents import Document, containers_of, labels_of, name_of, namespace_of
from minik8s.api.nodes.simulation import LOST, SIMULATED
from minik8s.tools.rehearsal.observation.workloads import Workloads
from minik8s.tools.rehearsal.verdict.problems import Explanation, Problem

_HIDDEN = "(hidden)"
_HARMLESS_ANNOTATIONS = frozenset(
    {
        LOST,
        SIMULATED,
        "deployment.kubernetes.io/revision",
        "volume.kubernetes.io/selected-node",
        "kubectl.kubernetes.io/default-container",
        "kubectl.kubernetes.io/restartedAt",
        "meta.helm.sh/release-name",
        "meta.helm.sh/release-namespace",
        "helm.sh/hook",
        "helm.sh/resource-policy",
    }
)
"""Any other annotation may hold a whole object, also in a packed form."""
_QUOTED_BY_API_SERVER = re.compile(r'(?<="value":")(?:[^"\\]|\\.)*')  # the secret in {"name":"KEY","value":"secret"}
_ORDINARY_WORD = re.compile(r".{0,5}|[A-Za-z][a-z]*")
"""Values such as `true` and `memory` are also words of explanations. They are only hidden where they are quoted."""


def hide_environment_in_problem(problem: Problem, workloads: Workloads) -> Problem:
    """Return a problem without the values that its explanation quotes, for example from the error of a container."""
    workload = workloads.get(problem.subject)
    values = {value for pod in (workload.pods if workload else ()) for value in _private_values(pod)}

    def hide(text: str) -> str:
        text = _QUOTED_BY_API_SERVER.sub(_HIDDEN, text)
        for value in sorted(values, key=len, reverse=True):
            text = text.replace(value, _HIDDEN)
        return text

    return replace(problem, explanation=Explanation(hide(problem.explanation.cause), hide(problem.explanation.change)))


def hide_environment(value: Any) -> Any:
    """Return a JSON value without the values of environment variables, and of annotations that may repeat them.

    The data of ConfigMaps is hidden too, as `envFrom` turns it into variables.
    """
    if isinstance(value, list):
        return [*map(hide_environment, value)]
    if not isinstance(value, dict):
        # A string with the key "env" is probably an object as JSON.
        return _HIDDEN if isinstance(value, str) and '"env"' in value else value
    return {key: _hide_field(key, item) for key, item in value.items()}


def _private_values(pod: Document) -> Iterator[str]:
    """Yield the values of a pod's variables, except those that are part of its name, namespace or labels."""
    public = " ".join((name_of(pod), namespace_of(pod), *labels_of(pod).values()))
    for container in containers_of(pod):
        for variable in container.get("env") or ():
            value = variable.get("value", "")
            if value not in public and not _ORDINARY_WORD.fullmatch(value):
                yield value


def _hide_field(key: str, value: Any) -> Any:
    if key == "annotations" and isinstance(value, dict):  # In a patch, None removes an annotation.
        return {name: text if name in _HARMLESS_ANNOTATIONS else text and _HIDDEN for name, text in value.items()}
    if key in ("data", "binaryData") and isinstance(value, dict):
        return {name: _HIDDEN if isinstance(item, str) else hide_environment(item) for name, item in value.items()}
    return _hide_values(value) if _is_environment(key) else hide_environment(value)


def _is_environment(key: str) -> bool:
    """Custom resources have lists with names such as «extraEnv» and «envVars»."""
    return key.lower().endswith(("env", "envs", "envvars", "environment"))


def _hide_values(variables: Any) -> Any:
    if isinstance(variables, dict):
        return dict.fromkeys(variables, _HIDDEN)
    if not isinstance(variables, list):
        return variables
    return [_hide_variable(variable) for variable in variables]


def _hide_variable(variable: Any) -> Any:
    if not isinstance(variable, dict):
        return _HIDDEN
    return variable | {"value": _HIDDEN} if "value" in variable else variable
