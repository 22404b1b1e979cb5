"""The CORS headers of Ingresses with the annotation `enable-cors`, as ingress-nginx sends them. Pure."""

from minik8s.api.ingress_annotations import IngressOptions


def cors_headers(options: IngressOptions, origin: str) -> dict[str, str]:
    """Returns the headers that allow a page of `origin` to use a response; none if it may not."""
    is_open = "*" in options.cors_allow_origin
    if not is_open and not any(_matches_origin(origin.lower(), allowed) for allowed in options.cors_allow_origin):
        return {}
    headers = {
        "Access-Control-Allow-Origin": "*" if is_open else origin,
        "Access-Control-Allow-Credentials": "true" if options.cors_allow_credentials else "",
        "Access-Control-Allow-Methods": options.cors_allow_methods,
        "Access-Control-Allow-Headers": options.cors_allow_headers,
        "Access-Control-Expose-Headers": options.cors_expose_headers,
        "Access-Control-Max-Age": str(options.cors_max_age),
    }
    return {name: value for name, value in headers.items() if value}


def _matches_origin(origin: str, allowed: str) -> bool:
    """`https://*.example` matches one label before `.example`."""
    scheme, wildcard, domain = allowed.partition("://*.")
    if not wildcard:
        return bool(origin) and origin == allowed
    origin_scheme, _, host = origin.partition("://")
    label, _, origin_domain = host.partition(".")
    return bool(label) and (origin_scheme, origin_domain) == (scheme, domain)
