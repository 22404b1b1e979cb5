"""Keeps the requests of other programs to a local cluster away from the user's HTTP proxy. Pure.

Programs in Go never use a proxy for loopback addresses. Most others, such as curl and clients in Python, need NO_PROXY.
"""

import shlex
from collections.abc import Iterable, Mapping

PROXY_VARIABLES = ("HTTPS_PROXY", "https_proxy", "ALL_PROXY", "all_proxy", "HTTP_PROXY", "http_proxy")
_EXCEPTION_VARIABLES = ("NO_PROXY", "no_proxy")
_API_HOST = "127.0.0.1"


def bypass_proxy(environment: Mapping[str, str], hosts: Iterable[str] = ()) -> dict[str, str]:
    """Returns the variables to add to `environment`, so that a program reaches loopback and `hosts` directly.

    Not every program understands networks, so name each address in `hosts` that it needs besides 127.0.0.1.
    """
    if not _proxy_variable(environment):
        return {}
    rules = [rule for name in _EXCEPTION_VARIABLES for rule in _split_rules(environment.get(name, ""))]
    rules += ["localhost", _API_HOST, "127.0.0.0/8"]
    rules += [host for host in hosts if host]
    # Many programs understand `*` only as the whole value.
    value = "*" if "*" in rules else ",".join(dict.fromkeys(rules))
    return dict.fromkeys(_EXCEPTION_VARIABLES, value)


def proxy_warning(environment: Mapping[str, str]) -> str:
    """Returns a warning with its remedy if the user's programs would ask a proxy for the API; otherwise ""."""
    variable = _proxy_variable(environment)
    # Programs differ in which of the two variables they prefer.
    rule_lists = [_split_rules(environment[name]) for name in _EXCEPTION_VARIABLES if environment.get(name)]
    is_api_excepted = rule_lists and all(_API_HOST in rules or rules == ["*"] for rules in rule_lists)
    if not variable or is_api_excepted:
        return ""
    return (
        f"{variable} is set, so curl and clients in Python may ask that proxy for the cluster. To prevent it: "
        f"export {{NO_PROXY,no_proxy}}={shlex.quote(bypass_proxy(environment)['NO_PROXY'])}"
    )


def _proxy_variable(environment: Mapping[str, str]) -> str:
    return next((name for name in PROXY_VARIABLES if environment.get(name)), "")


def _split_rules(text: str) -> list[str]:
    return text.replace(",", " ").split()
