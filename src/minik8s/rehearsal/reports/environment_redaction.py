"""Hides the values of environment variables in the objects of a copy, as they often hold credentials. Pure."""

from typing import Any

_HIDDEN = "(hidden)"


def hide_environment(value: Any) -> Any:
    """Return a JSON value without the values of environment variables, and without annotations that repeat them."""
    if isinstance(value, list):
        return [*map(hide_environment, value)]
    if not isinstance(value, dict):
        return _HIDDEN if isinstance(value, str) and '"env"' in value else value
    return {key: _hide_values(each) if _is_environment(key) else hide_environment(each) for key, each in value.items()}


def _is_environment(key: str) -> bool:
    """Custom resources have lists with names such as «extraEnv» and «envVars»."""
    return key.lower().endswith(("env", "envs", "envvars", "environment"))


def _hide_values(variables: Any) -> Any:
    if isinstance(variables, dict):
        return dict.fromkeys(variables, _HIDDEN)
    if not isinstance(variables, list):
        return variables
    return [
        (each | {"value": _HIDDEN} if "value" in each else each) if isinstance(each, dict) else _HIDDEN
        for each in variables
    ]
