"""Hides the values of variables and arguments in the findings about a copy, as they often hold credentials. Pure."""

import re
from collections.abc import Iterator

from msgspec.structs import replace

from minik8s.api.documents import Document, containers_of, labels_of, name_of, namespace_of
from minik8s.tools.rehearsal.observation.workloads import Workloads
from minik8s.tools.rehearsal.verdict.problems import Explanation, Problem
from minik8s.tools.timeline.private_values import HIDDEN, ORDINARY_WORD, argument_value

_QUOTED_BY_API_SERVER = re.compile(r'(?<="value":")(?:[^"\\]|\\.)*')  # the secret in {"name":"KEY","value":"secret"}


def hide_environment_in_problem(problem: Problem, workloads: Workloads) -> Problem:
    """Return a problem without the values that its explanation quotes, for example from the error of a container."""
    workload = workloads.get(problem.subject)
    values = {value for pod in (workload.pods if workload else ()) for value in _private_values(pod)}

    def hide(text: str) -> str:
        text = _QUOTED_BY_API_SERVER.sub(HIDDEN, text)
        for value in sorted(values, key=len, reverse=True):
            text = text.replace(value, HIDDEN)
        return text

    return replace(problem, explanation=Explanation(hide(problem.explanation.cause), hide(problem.explanation.change)))


def _private_values(pod: Document) -> Iterator[str]:
    """Yield a pod's variables and arguments, except those that are part of its name, namespace or labels."""
    public = " ".join((name_of(pod), namespace_of(pod), *labels_of(pod).values()))
    for container in containers_of(pod):
        arguments = [*(container.get("command") or [])[1:], *(container.get("args") or [])]
        variables = [variable.get("value", "") for variable in container.get("env") or ()]
        for value in (*variables, *map(argument_value, arguments)):
            if value not in public and not ORDINARY_WORD.fullmatch(value):
                yield value
