"""Ingresses and Gateways whose requests fail, or do not get what their author has meant."""

from tests.tools.why.manifests import (
    ADVICE,
    COMMAND,
    CONDITIONAL,
    FOLLOW,
    RUN,
    alternatives,
    deployment,
    gateway,
    ingress,
    manifest,
    route,
    service,
    single_pod,
    situation,
)
from tests.tools.why.network_run import misses, reaches
from tests.tools.why.real_programs import SERVES, SITE, command, mounts, routed, volumes
from tests.tools.why.tls_secret import tls_secret

WEB = "ingress/web"
WORKS = "until GET /main 200"
AT_TLS = mounts(tls="/tls")
OF_TLS = volumes("{name: tls, secret: {secretName: tls}}")
SERVES_TLS = """mkdir -p /var/lib/nginx; echo 'user root; pid /pid; daemon off; master_process off; events {}
http { access_log off; server { listen 8443 ssl; root /app; ssl_certificate /tls/tls.crt;
ssl_certificate_key /tls/tls.key; } }' >/conf; exec nginx -e stderr -c /conf"""
PLAIN_PROBE = ", readinessProbe: {periodSeconds: 1, httpGet: {port: 8443, path: /main}}"
# The kubelet of Kubernetes says this of a server that answers plain HTTP with an alert. nginx sends the status 400.
TLS_ALERT = """type: Warning, reason: Unhealthy, message: 'Readiness probe failed: malformed HTTP response',
  lastTimestamp: '2120-01-01T00:00:00Z',
  involvedObject: {apiVersion: v1, kind: Pod, name: site, namespace: NS, fieldPath: 'spec.containers{c}'}"""
VERIFIED = "--cacert /tls/tls.crt --connect-to ::HTTPS_ADDRESS https://NS.example.com/main"
ASKS_FOR_PASSWORD = f"echo /:alice:Kx7q2 >/etc/httpd.conf; {SERVES}"
TO_SITE = route(backend="name: site")


def secured(host: str) -> str:
    return ingress("site", more=f", tls: [{{hosts: [{host}], secretName: tls}}]")


def annotated(annotations: str) -> str:
    return ingress("site").replace("{name: web}", f"{{name: web, annotations: {{{annotations}}}}}")


# fmt: off
OF_INGRESSES = (
    # TLS
    situation("tls-hosts", WEB, "its tls is for www-NS.example.com", ADVICE,
              tls_secret("tls"), deployment("site", container=command(SERVES) + AT_TLS, pod=OF_TLS), *SITE[1:],
              secured("www-NS.example.com"), WORKS, misses(VERIFIED),
              "follow: Name the same hosts", secured("NS.example.com"), reaches(VERIFIED)),
    situation("tls-backend", WEB, "it sends plain HTTP", CONDITIONAL,
              tls_secret("tls"), deployment("site", container=command(SERVES_TLS) + AT_TLS, pod=OF_TLS),
              service("{app: site}", "port: 80, targetPort: 8443", name="site"), routed("/"), "until GET /main 400",
              FOLLOW, RUN, WORKS),
    situation("plain-backend", WEB, "its backend-protocol is HTTPS", CONDITIONAL,
              *SITE, routed("/", backend_protocol="HTTPS"), "until GET /main 502", FOLLOW, RUN, WORKS),
    situation("probe-without-tls", "pod/site", "malformed HTTP response", CONDITIONAL,
              tls_secret("tls"), single_pod("site", OF_TLS, command(SERVES_TLS) + AT_TLS + PLAIN_PROBE),
              "until pod/site status.phase=Running", manifest("Event", "alert", TLS_ALERT),
              FOLLOW, RUN, "delete event alert"),
    # Annotations
    situation("annotation-prefix", WEB, "lacks the prefix", CONDITIONAL,
              *SITE, routed("/shop(/|$)(.*)", use_regex="true").replace(
                  '"true"', '"true", ingress.kubernetes.io/rewrite-target: /$2'),
              "until GET /shop/main 404", FOLLOW, RUN, "until GET /shop/main 200"),
    *alternatives("annotation-value", WEB, "is not a list of IP addresses", ADVICE,
                  [*SITE, routed("/", denylist_source_range="192.0.2.0/42"), "until GET /main 503"],
                  ["Correct the annotation", routed("/", denylist_source_range="192.0.2.0/24"), WORKS],
                  ["or remove it", routed("/"), WORKS]),
    situation("annotation-password", WEB, "with 503", ADVICE,
              *SITE, routed("/", auth_type="basic", auth_secret="users"), "until GET /main 503",
              "follow: Protect the application itself and remove these annotations",
              deployment("site", container=command(ASKS_FOR_PASSWORD)), routed("/"), "until GET /main 401",
              reaches("-u alice:Kx7q2 -H Host:NS.example.com http://HTTP_ADDRESS/main")),
    # Classes and other Ingresses
    situation("class-unknown", WEB, "there is no IngressClass traefik", CONDITIONAL,
              *SITE, ingress("site", more=", ingressClassName: traefik"), FOLLOW, RUN, WORKS),
    situation("class-annotation", WEB, "there is no IngressClass minik8, but minik8s", COMMAND,
              *SITE, annotated("kubernetes.io/ingress.class: minik8"), FOLLOW, RUN, WORKS),
    *alternatives("same-path", WEB, "the Ingress NS/first has the same", ADVICE,
                  [*SITE, ingress("old", name="first"), routed("/"), "until GET /main 503"],
                  ["Change or delete", ingress("old", name="first").replace("path: /", "path: /old"), WORKS],
                  ["delete one of them", "delete ingress first", WORKS]),
)

# With a second class, no other situation has the only one.
OF_SEVERAL_CLASSES = (
    situation("classes", WEB, "there is no IngressClass traefik", ADVICE,
              manifest("networking.k8s.io/v1/IngressClass", "NS", "spec: {controller: example.com/other}"),
              *SITE, ingress("site", more=", ingressClassName: traefik"),
              "follow: or name a class that exists", ingress("site", more=", ingressClassName: minik8s"), WORKS,
              "delete ingressclass NS"),
)

OF_GATEWAYS = (
    situation("listener-protocol", "gateway/front", "UnsupportedProtocol", ADVICE,
              *SITE, gateway(listener="protocol: example.com/web"), TO_SITE,
              "follow: Change what the condition names", gateway(), WORKS),
    situation("gateway-address", "gateway/front", "UnsupportedAddress", ADVICE,
              *SITE, gateway().replace("listeners:", "addresses: [{type: Hostname, value: a.example}], listeners:"),
              TO_SITE, "follow: Change what the condition names", gateway(), WORKS),
    situation("route-kind", "httproute/web", "InvalidKind", ADVICE,
              *SITE, gateway(), route(backend="name: site, group: apps, kind: Deployment"), "until GET /main 500",
              "follow: Change what the condition names", TO_SITE, WORKS),
)
# fmt: on
