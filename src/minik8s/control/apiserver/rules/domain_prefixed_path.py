"""Validation of domain-prefixed paths such as `example.com/controller`: the controller of an IngressClass or Job."""

import re

from minik8s.api.errors import Cause
from minik8s.api.syntax.names import dns_subdomain_errors
from minik8s.api.validation_causes import invalid
from minik8s.control.apiserver.bodies.validation_causes import errors_to_invalid_causes

_PATH = r"[A-Za-z0-9/\-._~%!$&'()*+,;=:]+"


def validate_domain_path(text: str, path: str) -> list[Cause]:
    """Returns errors for a name such as `example.com/controller`."""
    domain, _, rest = text.partition("/")
    if not domain or not rest:
        return [invalid(path, text, 'must be a domain-prefixed path (such as "acme.io/foo")')]
    causes = errors_to_invalid_causes(path, domain, dns_subdomain_errors(domain))
    if not re.fullmatch(_PATH, rest, re.ASCII):
        causes.append(invalid(path, rest, f"Invalid path (regex used for validation is '{_PATH}')"))
    return causes
