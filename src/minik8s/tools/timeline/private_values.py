"""Hides what often holds credentials in the objects of a copied cluster: variables, arguments and settings. Pure."""

import re
from collections.abc import Iterator
from typing import Any

from minik8s.api.nodes.simulation import LOST, SIMULATED
from minik8s.api.redaction import Redactor

HIDDEN = "(hidden)"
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
ORDINARY_WORD = re.compile(r".{0,5}|[A-Za-z][a-z]*")
"""Values such as `true` and `memory` are also words of explanations. They are only hidden where they are quoted."""
_FLAG = re.compile(r"(--[A-Za-z][\w.-]*=?|-[A-Za-z])?(.*)", re.DOTALL)  # its name, and its value
_SENTENCES = ("message", "note", "text", "summary")  # the fields that can quote a value
_QUOTED_CHARACTERS_MAX = 500


def hide_private_values(document: Any, salt: bytes) -> Any:
    """Return a JSON value without variables, arguments, the data of ConfigMaps, and annotations that may repeat them.

    They are also hidden where a message quotes them, as the error of a container can. `salt` is that of `Redactor`.
    """
    hidden = _hide_fields(document)
    values = {value for value in _differences(document, hidden) if len(value) <= _QUOTED_CHARACTERS_MAX}
    values = {value for value in values - set(_names(document)) if not ORDINARY_WORD.fullmatch(value)}
    redactor = Redactor(salt)
    redactor.remember_secret_values([{"kind": "Secret", "stringData": dict(enumerate(values))}])
    return _hide_quotations(hidden, redactor)


def argument_value(argument: str) -> str:
    """Return an argument of a program without the name of its flag."""
    match = _FLAG.fullmatch(argument)
    assert match
    return match[2]


def _hide_fields(value: Any) -> Any:
    if isinstance(value, list):
        return [*map(_hide_fields, value)]
    if not isinstance(value, dict):
        # A string with the key "env" is probably an object as JSON.
        return HIDDEN if isinstance(value, str) and '"env"' in value else value
    return {key: _hide_field(key, item) for key, item in value.items()}


def _hide_field(key: str, value: Any) -> Any:
    if key == "annotations" and isinstance(value, dict):  # In a patch, None removes an annotation.
        return {name: text if name in _HARMLESS_ANNOTATIONS else text and HIDDEN for name, text in value.items()}
    if key in ("data", "binaryData") and isinstance(value, dict):
        return {name: HIDDEN if isinstance(item, str) else _hide_fields(item) for name, item in value.items()}
    if key.lower().endswith(("args", "arguments", "command")) and isinstance(value, list):
        return [*map(_hide_argument, value)]
    return _hide_values(value) if _is_environment(key) or key == "httpHeaders" else _hide_fields(value)


def _is_environment(key: str) -> bool:
    """Custom resources have lists with names such as «extraEnv» and «envVars»."""
    return key.lower().endswith(("env", "envs", "envvars", "environment"))


def _hide_values(variables: Any) -> Any:
    if isinstance(variables, dict):
        return dict.fromkeys(variables, HIDDEN)
    if not isinstance(variables, list):
        return variables
    return [_hide_variable(variable) for variable in variables]


def _hide_variable(variable: Any) -> Any:
    if not isinstance(variable, dict):
        return HIDDEN
    return variable | {"value": HIDDEN} if "value" in variable else variable


def _hide_argument(argument: Any) -> Any:
    if not isinstance(argument, str):
        return _hide_variable(argument)
    value = argument_value(argument)
    return argument.removesuffix(value) + HIDDEN if value else argument


def _differences(original: Any, hidden: Any) -> Iterator[str]:
    """Yield the texts that were hidden."""
    if isinstance(original, str) and original != hidden:
        yield original.removeprefix(hidden.removesuffix(HIDDEN))
    elif isinstance(original, dict) and isinstance(hidden, dict):
        for key, item in original.items():
            yield from _differences(item, hidden[key])
    elif isinstance(original, list) and isinstance(hidden, list):
        for item, hidden_item in zip(original, hidden, strict=True):
            yield from _differences(item, hidden_item)


def _names(value: Any) -> Iterator[str]:
    """Yield the names of objects and their parts, which a report shows in any case."""
    if isinstance(value, dict):
        yield from (name for key in ("name", "namespace") if isinstance(name := value.get(key), str))
    if isinstance(value, dict | list):
        for item in value.values() if isinstance(value, dict) else value:
            yield from _names(item)


def _hide_quotations(value: Any, redactor: Redactor, key: str = "") -> Any:
    if isinstance(value, list):
        return [_hide_quotations(item, redactor) for item in value]
    if isinstance(value, dict):
        return {name: _hide_quotations(item, redactor, name) for name, item in value.items()}
    return redactor.redact_text(value) if isinstance(value, str) and key in _SENTENCES else value
