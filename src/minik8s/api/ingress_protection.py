"""Decides which unsupported annotations of an Ingress may protect its backend, and so must not be ignored. Pure.

An annotation of ingress-nginx is harmless only if it is listed here. An annotation of another controller counts as
protection if its name speaks of one, because the controller of minik8s also serves Ingresses that name no class.
"""

import re
from collections.abc import Collection, Mapping
from fnmatch import fnmatchcase

NGINX_PREFIX = "nginx.ingress.kubernetes.io/"

# Patterns for names that tune buffers, timeouts, balancing, cookies, redirects and logs, or that only qualify another
# annotation, which then decides. ingress-nginx ignores `ssl-passthrough`, too, unless it is started with a flag.
_TUNING = """
    *-timeout *buffer* *body-size *keepalive* *keep-alive* *gzip* *brotli* *websocket* *opentelemetry* *opentracing*
    *influxdb* *-log *redirect* *rewrite* *forwarded* cors-* session-cookie-* affinity* upstream-* load-balance
    service-upstream proxy-cookie-* proxy-http-version proxy-max-temp-file-size proxy-next-upstream*
    connection-proxy-header *custom-http-errors disable-proxy-intercept-errors default-backend server-alias
    preserve-trailing-slash add-base-url base-url-scheme secure-backends grpc-backend http2-* use-http2 fastcgi-*
    mirror-* canary-* limit-rate limit-rate-after limit-burst-multiplier limit-allowlist limit-whitelist
    ssl-passthrough ssl-prefer-server-ciphers proxy-ssl-name proxy-ssl-server-name proxy-ssl-verify-depth auth-realm
    enable-global-auth
"""
_OFF = ("", "false", "off", "none")
_OTHER_CONTROLLERS = re.compile(
    r"ingress|nginx|traefik|haproxy|kong|apisix|contour|pomerium|zalando|higress|ngrok|bunker"
)
_OTHER_PROTECTION = re.compile(
    r"auth|jwt|oidc|(allow|white|deny|black|block)-?list|source-range|inbound-cidrs|security-groups|waf|middlewares"
    r"|plugin|polic(y|ies)$|rate-?limit|snippet|limit-(rp[sm]|req|connections)|client-ca$|tls\.options|^allowed_|filter"
)
_HARMLESS_OF_OTHERS = re.compile(r"ssl-policy|auth-realm|unauthenticated")

# Statements of nginx that neither refuse a request, nor keep a header of the client from the backend.
_TUNING_STATEMENT = re.compile(
    r"""
    (?:\w+_timeout|\w*buffer\w*|client_max_body_size|gzip\w*|brotli\w*|keepalive\w*|proxy_http_version|proxy_redirect
      |proxy_cache_bypass|proxy_cookie_\w+|proxy_next_upstream\w*|chunked_transfer_encoding|underscores_in_headers
      |ignore_invalid_headers|sub_filter\w*|access_log|expires|charset|rewrite|set|if|location|return\ 30\d
      |(?:add_header|more_set_headers)(?!.*(?:security|x-frame|x-xss|x-content-type|-policy))
      |(?:proxy|grpc)_set_header\ ["']?(?:upgrade|connection|host|origin|accept-encoding|l5d-[\w-]+|x-real-ip|x-scheme
        |x-script-name|x-forwarded-(?:for|host|port|prefix|proto|scheme|server|ssl))
    )(?![\w-])
    """,
    re.VERBOSE | re.IGNORECASE,
)
# A redirect for only some clients or paths can be a gate, such as one to a login. Hosts and schemes select no client.
_REDIRECT = re.compile(r"(?:return|rewrite)\b")
_SELECTION = re.compile(
    r"if\b(?! ?\( ?\$(?:host|http_host|scheme|http_x_forwarded_proto)\b)|location\b(?!.*\.well-known)"
)
_SNIPPET_PART = re.compile(r"""("[^"]*"|'[^']*'|\$\{\w+\})|(?<!\S)#[^\n]*|([;{}])""")


def missing_protection(annotations: Mapping[str, str], supported: Collection[str]) -> list[str]:
    """Returns the annotations that may ask for a protection which the controller lacks.

    `supported` are the names, without a prefix, that the controller implements.
    """
    missing = []
    for key, value in sorted(annotations.items()):
        prefix, _, name = key.rpartition("/")
        is_given = name in supported and NGINX_PREFIX + name in annotations
        if is_given or value.strip().lower() in _OFF:
            continue
        if name.endswith(("snippet", "snippets")) and _only_tunes(value):
            continue
        if key.startswith(NGINX_PREFIX):
            may_protect = not any(fnmatchcase(name, pattern) for pattern in _TUNING.split())
        else:
            is_for_controller = _OTHER_CONTROLLERS.search(prefix) and not _HARMLESS_OF_OTHERS.search(name)
            may_protect = bool(is_for_controller and _OTHER_PROTECTION.search(name.lower()))
        if may_protect:
            missing.append(key)
    return missing


def _only_tunes(snippet: str) -> bool:
    """Whether each statement of a piece of nginx's configuration is known to protect nothing."""

    def simplified(part: re.Match[str]) -> str:
        quoted, separator = part.groups()
        return quoted or ("\0" if separator else "")  # The rest is a comment.

    texts = (" ".join(text.split()) for text in _SNIPPET_PART.sub(simplified, snippet).split("\0"))
    statements = list(filter(None, texts))
    may_be_gate = any(map(_REDIRECT.match, statements)) and any(map(_SELECTION.match, statements))
    return not may_be_gate and all(map(_TUNING_STATEMENT.match, statements))
