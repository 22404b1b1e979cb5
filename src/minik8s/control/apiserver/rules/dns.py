"""Validation of a pod's DNS configuration, host aliases and hostname override."""

from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.syntax.names import dns_subdomain_errors, search_domain_errors
from minik8s.api.validation_causes import forbidden, invalid, required
from minik8s.control.apiserver.bodies.validation_causes import errors_to_invalid_causes, too_long
from minik8s.control.apiserver.rules.ip_addresses import address_errors

# The limits of Linux's resolver.
_NAMESERVERS_MAX = 3
_SEARCHES_MAX = 32
_SEARCH_CHARS_MAX = 2048
_HOSTNAME_BYTES_MAX = 64


def validate_dns(spec: Document, path: str) -> list[Cause]:
    """Returns errors for dnsConfig, which is required if dnsPolicy is None. The spec must have one of the two."""
    config = spec.get("dnsConfig")
    if spec.get("dnsPolicy") == "None":
        if config is None:
            return [required(path, "must provide `dnsConfig` when `dnsPolicy` is None")]
        if not config.get("nameservers"):
            why = "must provide at least one DNS nameserver when `dnsPolicy` is None"
            return [required(f"{path}.nameservers", why)]
    assert config is not None

    causes = _validate_nameservers(config.get("nameservers", []), f"{path}.nameservers")
    causes += _validate_searches(config.get("searches", []), f"{path}.searches")
    for index, option in enumerate(config.get("options", ())):
        if not option.get("name"):
            causes.append(required(f"{path}.options[{index}]", "must not be empty"))
    return causes


def _validate_nameservers(servers: list[str], path: str) -> list[Cause]:
    causes = []
    if len(servers) > _NAMESERVERS_MAX:
        causes.append(invalid(path, servers, f"must not have more than {_NAMESERVERS_MAX} nameservers"))
    for index, server in enumerate(servers):
        causes += errors_to_invalid_causes(f"{path}[{index}]", server, address_errors(server))
    return causes


def _validate_searches(searches: list[str], path: str) -> list[Cause]:
    causes = []
    if len(searches) > _SEARCHES_MAX:
        causes.append(invalid(path, searches, f"must not have more than {_SEARCHES_MAX} search paths"))
    if len(" ".join(searches)) > _SEARCH_CHARS_MAX:
        why = f"must not have more than {_SEARCH_CHARS_MAX} characters (including spaces) in the search list"
        causes.append(invalid(path, searches, why))
    for index, search in enumerate(searches):
        if search != ".":
            domain = search.removesuffix(".")
            causes += errors_to_invalid_causes(f"{path}[{index}]", domain, search_domain_errors(domain))
    return causes


def validate_host_aliases(aliases: list[Document], path: str) -> list[Cause]:
    """Returns errors for hostAliases, which become lines of /etc/hosts."""
    causes = []
    for index, alias in enumerate(aliases):
        address = alias.get("ip", "")
        causes += errors_to_invalid_causes(f"{path}[{index}].ip", address, address_errors(address))
        for name_index, name in enumerate(alias.get("hostnames", ())):
            causes += errors_to_invalid_causes(
                f"{path}[{index}].hostnames[{name_index}]", name, dns_subdomain_errors(name)
            )
    return causes


def validate_hostname_override(spec: Document, path: str) -> list[Cause]:
    """Returns errors for hostnameOverride, the fully qualified hostname of the pod."""
    name = spec.get("hostnameOverride")
    if name is None:
        return []
    field_path = f"{path}.hostnameOverride"
    causes = [
        forbidden(field_path, f"may not be specified when {field} is true")
        for field in ("setHostnameAsFQDN", "hostNetwork")
        if spec.get(field)
    ]
    if len(name.encode()) > _HOSTNAME_BYTES_MAX:
        causes.append(too_long(field_path, _HOSTNAME_BYTES_MAX))
    return causes + errors_to_invalid_causes(field_path, name, dns_subdomain_errors(name))
