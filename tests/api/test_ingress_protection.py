"""An Ingress is closed if it asks for a protection that the controller lacks, and only then."""

import pytest

from minik8s.api.ingress_annotations import parse
from tests.node.ingress.factories import NGINX


@pytest.mark.parametrize(
    ("key", "value"),
    [
        (NGINX + "auth-type", "basic"),
        (NGINX + "auth-url", "http://login"),
        (NGINX + "auth-tls-secret", "default/ca"),
        (NGINX + "enable-modsecurity", "true"),
        (NGINX + "limit-rps", "5"),
        (NGINX + "proxy-ssl-verify", "on"),
        (NGINX + "canary", "true"),
        (NGINX + "unheard-of", "yes"),
        (NGINX + "server-snippet", "location /metrics { deny all; }"),
        (NGINX + "server-snippet", "if ($host != a) { return 403; }"),
        (NGINX + "configuration-snippet", 'gzip on;\nproxy_set_header X-Forwarded-User "";'),
        (NGINX + "configuration-snippet", "rewrite ^/a#b /c; internal;"),
        (NGINX + "configuration-snippet", "more_set_headers 'X-Frame-Options: DENY';"),
        (NGINX + "configuration-snippet", 'if ($cookie_session = "") { return 302 /login; }'),
        (NGINX + "server-snippet", "location /admin { rewrite ^ / redirect; }"),
        ("ingress.kubernetes.io/whitelist-source-range", "10.0.0.0/8"),
        ("traefik.ingress.kubernetes.io/router.middlewares", "login@kubernetescrd"),
        ("nginx.org/basic-auth-secret", "users"),
        ("traefik.ingress.kubernetes.io/router.tls.options", "clients@kubernetescrd"),
        ("haproxy.org/client-ca", "default/ca"),
        ("ingress.pomerium.io/allowed_domains", '["a.example"]'),
        ("zalando.org/skipper-filter", 'basicAuth("/users")'),
        ("haproxy-ingress.github.io/limit-rps", "5"),
        ("nginx.org/limit-req-rate", "5r/s"),
        ("higress.io/auth-url", "https://login.example"),
        ("k8s.ngrok.com/traffic-policy", "login"),
        ("bunkerweb.io/USE_AUTH_BASIC", "yes"),
        ("alb.ingress.kubernetes.io/conditions.web", '[{"field": "source-ip"}]'),
        ("haproxy-ingress.github.io/config-backend", "http-request deny"),
        ("k8s.apisix.apache.org/http-block-methods", "GET"),
        ("konghq.com/unheard-of", "yes"),
        (NGINX + "configuration-snippet", "rewrite ^/admin /404 last;"),
        (NGINX + "server-snippet", "location = /.well-known/caldav { return 301 /dav; }"),
    ],
)
def test_unsupported_protection_closes_the_ingress(key: str, value: str):
    options, (error,) = parse({key: value})
    assert options.is_closed
    assert key in error


@pytest.mark.parametrize(
    "annotations",
    [
        {NGINX + "proxy-buffer-size": "16k", NGINX + "proxy-send-timeout": "60"},
        {NGINX + "affinity": "cookie", NGINX + "session-cookie-name": "route"},
        {NGINX + "enable-modsecurity": "false", NGINX + "auth-url": ""},
        {NGINX + "configuration-snippet": "# deny nothing;\nproxy_set_header Upgrade $http_upgrade;"},
        {NGINX + "configuration-snippet": 'add_header Link "</a>; rel=preload";'},
        {NGINX + "whitelist-source-range": "::/0", "ingress.kubernetes.io/whitelist-source-range": "::/0"},
        {"cert-manager.io/cluster-issuer": "a", "example.com/author": "b", "helm.sh/resource-policy": "keep"},
        {"traefik.ingress.kubernetes.io/router.tls": "true", "zalando.org/aws-load-balancer-scheme": "internal"},
        {f"alb.ingress.kubernetes.io/{name}": "a" for name in ("scheme", "group.name", "healthcheck-path", "tags")},
        {"traefik.ingress.kubernetes.io/router.entrypoints": "web", "konghq.com/strip-path": "true"},
        {"hongkong.example.com/team": "a"},
        {"kubernetes.io/ingress.class": "nginx", "ingress.kubernetes.io/ssl-redirect": "true"},
        {"ingress.pomerium.io/allow_public_unauthenticated_access": "true"},
    ],
)
def test_annotations_that_protect_nothing_leave_it_open(annotations: dict[str, str]):
    assert not parse(annotations)[0].is_closed
