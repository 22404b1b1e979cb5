"""Clients that use a wrong name or port. Their pod only succeeds, or becomes ready, after it has got a page."""

from tests.tools.why.manifests import (
    ADVICE,
    CONDITIONAL,
    FOLLOW,
    RUN,
    WEB,
    Situation,
    alternatives,
    deployment,
    service,
    single_pod,
    situation,
    workload,
)
from tests.tools.why.network_run import reaches
from tests.tools.why.real_programs import (
    FAILED,
    FROM_CONF,
    PATIENT_CLIENT,
    SERVES,
    SITE,
    calls,
    command,
    commanded,
    config,
    env,
    followed,
    once,
    server,
)

OPEN_PORT = 8123  # A server of the machine has the page / at this port of 127.0.0.1.
SERVED = (*SITE, reaches("http://site/main"))
TO_8080 = "port: 80, targetPort: 8080"
IN_BACKGROUND = "httpd -p 8080 -h /app; "
READY_IF_DONE = ", readinessProbe: {periodSeconds: 3, timeoutSeconds: 30, exec: {command: [test, -f, /done]}}"
HEADLESS = ", clusterIP: None"
PEERS = service("{app: db}", "port: 8080", HEADLESS, name="db")
PUBLISHED_PEERS = service("{app: db}", "port: 8080", HEADLESS + ", publishNotReadyAddresses: true", name="db")
NAME_SERVER = ", dnsPolicy: None, dnsConfig: {nameservers: [127.0.0.1]}"


def client(url: str, pod: str = "", container: str = "") -> str:
    return once(calls(url), container, pod)


def patient(url: str, container: str = "") -> str:
    """The step that replaces the client by one that waits for the effect of a change."""
    return "again " + once(calls(url, tries=60), container)


def waits_for(url: str, before: str = "") -> str:
    """A container that becomes ready after it has got a page."""
    return command(f"{before}until wget -qO- {url}; do sleep 1; done; touch /done; exec sleep 999") + READY_IF_DONE


def database(container: str = command(SERVES), spec: str = ", serviceName: db") -> str:
    return workload("StatefulSet", "db", spec, container=container)


def member(pod: str = "") -> str:
    """The pod `first` of the Service db."""
    return single_pod("first", pod, command(SERVES), ", labels: {app: db}")


def elsewhere(suffix: str) -> tuple[str, str, str]:
    """A namespace with the Service NS, whose name no other situation has, and a server."""
    namespace = f"NS-{suffix}"
    return (
        f"{{apiVersion: v1, kind: Namespace, metadata: {{name: {namespace}}}}}",
        server().replace("{name: site}", f"{{name: site, namespace: {namespace}}}"),
        service("{app: site}", TO_8080, name=f"NS, namespace: {namespace}"),
    )


def without_server(suffix: str) -> tuple[str, str]:
    """A further namespace with the Service NS, which only makes that name ambiguous."""
    namespace, _, its_service = elsewhere(suffix)
    return namespace, its_service


def served_elsewhere(suffix: str) -> tuple[str, ...]:
    return *elsewhere(suffix), reaches("http://NS/main", f"deployment/site -n NS-{suffix}")


def through_proxy(**variables: str) -> str:
    script = "curl -fs http://site/main || { echo 'error: cannot connect to site:80'; exit 1; }"
    return once(script, env(http_proxy="http://127.0.0.1:3128", **variables))


def of_unused_address(address: str) -> Situation:
    """`address` is in the network of the pods."""
    steps = (*SERVED, client("$URL", container=env(URL=f"http://{address}:8080/main")))
    return followed("unused-address", "has failed", "Use a Service's name", steps, (PATIENT_CLIENT,))


DATABASE = (PEERS, database(), "until statefulset/db", reaches("http://db-0.db:8080/main", "db-0"))
QUORUM = waits_for("http://db-1.db:8080/main", IN_BACKGROUND)

# fmt: off
OF_PORTS = (
    commanded("wrong-port", "the Service site has no port 81, but 80", *SERVED, client("http://site:81/main")),
    commanded("port-of-pods", "8080 is its targetPort", *SERVED, client("http://site:8080/main")),
    commanded("port-of-nodes", "31080 is its nodePort",
              server(), service("{app: site}", TO_8080 + ", nodePort: 31080", ", type: NodePort", name="site"),
              *SERVED[2:], client("http://site:31080/main")),
    followed("several-ports", "has no port 70, but 80, 81", "Use one of its ports",
             (server(), service("{app: site}", f"name: a, {TO_8080}}}, {{name: b, port: 81", name="site"),
              *SERVED[2:], client("http://site:70/main")),
             (PATIENT_CLIENT,)),
    commanded("headless-client", "is headless, so its targetPort is not applied",
              server(), service("{app: site}", TO_8080, HEADLESS, name="site"), "until service/site",
              reaches("http://site:8080/main"), client("http://site/main")),
)

OF_NAMES = (
    # Services
    commanded("name-typo", "there is no Service NS/stie, but site", *SERVED, client("http://stie/main")),
    followed("name-unknown", "there is no Service NS/inventory", "or correct the name",
             (*SERVED, client("http://inventory/main")), (PATIENT_CLIENT,)),
    followed("name-in-map", "there is no Service NS/stie, but site", "Use site:80 instead",
             (*SERVED, config("{URL: 'http://stie/main'}"), client("$URL", container=FROM_CONF % "")),
             (config("{URL: 'http://site:80/main'}"), patient("$URL", FROM_CONF % ""))),
    commanded("name-malformed", "the name of this Service is site.NS.svc.cluster.local",
              *SERVED, client("http://site.NS.cluster.local/main")),
    commanded("name-of-workload", "there is no Service NS/site, but front",
              server(), service("{app: site}", TO_8080, name="front"), "until service/front",
              reaches("http://front/main"), client("http://site/main")),
    followed("name-of-stateful-set", "There is a StatefulSet of this name", "Create a Service of this name",
             (database(spec=""), "until statefulset/db", client("http://db:8080/main")),
             (service("{app: db}", "port: 8080", name="db"), patient("http://db:8080/main"))),
    situation("name-of-container", WEB, "Containers have no DNS names", CONDITIONAL,
              deployment(container=waits_for("http://cache:8080/main") + f"}}, {{name: cache{command(SERVES)}")),
    # Namespaces
    commanded("no-namespace", "A name without a namespace", *served_elsewhere("a"), client("http://NS/main")),
    commanded("wrong-namespace", "one of this name is in the namespace NS-a",
              *served_elsewhere("a"), client("http://NS.default.svc/main")),
    followed("two-namespaces", "A name without a namespace", "Use NS.NAMESPACE.svc.cluster.local",
             (*elsewhere("a"), *without_server("b"), client("http://NS/main")),
             (patient("http://NS.NS-a.svc.cluster.local/main"),)),
    followed("third-namespace", "there is no Service default/NS", "Use NS.NAMESPACE.svc.cluster.local",
             (*elsewhere("a"), *without_server("b"), client("http://NS.default.svc/main")),
             (patient("http://NS.NS-a.svc.cluster.local/main"),)),
    # DNS settings
    commanded("dns-of-host", "with hostNetwork, the dnsPolicy ClusterFirst",
              *SERVED, client("http://site/main", ", hostNetwork: true")),
    commanded("dns-of-node-on-host", "the dnsPolicy Default",
              *SERVED, client("http://site/main", ", hostNetwork: true, dnsPolicy: Default")),
    commanded("dns-custom", "the dnsPolicy None", *SERVED, client("http://site/main", NAME_SERVER)),
    # Single pods
    commanded("pod-bare", "a pod only has a DNS name below its Service", *DATABASE, client("http://db-0:8080/main")),
    followed("pod-missing", "there is no pod db-3", "Correct the name",
             (*DATABASE, client("http://db-3.db:8080/main")), (patient("http://db-0.db:8080/main"),)),
    followed("pod-no-subdomain", "it has no subdomain", "the hostname first and the subdomain db",
             (PEERS, member(), "until pod/first", client("http://first.db:8080/main")),
             ("again " + member(", hostname: first, subdomain: db"), patient("http://first.db:8080/main"))),
    followed("pod-other-subdomain", "its subdomain is sql", "its StatefulSet with the serviceName db",
             (PEERS, database(spec=", serviceName: sql"), "until statefulset/db", client("http://db-0.db:8080/main")),
             ("again " + database(), patient("http://db-0.db:8080/main"))),
    situation("pod-unready", "statefulset/db", "has no publishNotReadyAddresses", CONDITIONAL,
              PEERS, database(QUORUM, ", serviceName: db, replicas: 2, podManagementPolicy: Parallel")),
    situation("pod-ordered", "statefulset/db", "with OrderedReady", ADVICE,
              PEERS, database(QUORUM, ", serviceName: db, replicas: 2"),
              "follow: again with podManagementPolicy: Parallel. Its Service needs publishNotReadyAddresses: true",
              "again " + database(QUORUM, ", serviceName: db, replicas: 2, podManagementPolicy: Parallel"),
              PUBLISHED_PEERS),
)

OF_ROUTES = (
    # The pod itself and the machine
    commanded("localhost-service", "the Service site has this port", *SERVED, client("http://localhost:8080/main")),
    followed("localhost-variable", "in a pod, that is the pod itself", "Use the name of a Service",
             (*SERVED, client("http://$SITE_HOST:7000/", container=env(SITE_HOST="localhost"))),
             (patient("http://$SITE_HOST/main", env(SITE_HOST="site")),)),
    *alternatives("localhost-closed", WEB, "the pod itself, which only listens on", ADVICE,
                  [deployment(container=waits_for("http://localhost:7000/", IN_BACKGROUND))],
                  ["Use a port of the pod",
                   deployment(container=waits_for("http://localhost:8080/main", IN_BACKGROUND))],
                  ["the name of a Service", *SITE, deployment(container=waits_for("http://site/main"))],
                  ["host.minik8s.internal for this machine",
                   deployment(container=waits_for(f"http://host.minik8s.internal:{OPEN_PORT}/"))]),
    commanded("machine-of-docker", "the name of this machine is host.minik8s.internal",
              client(f"http://host.docker.internal:{OPEN_PORT}/")),
    # The way through a Service
    followed("ping", "answers no ping", "Connect to one of its ports",
             (*SERVED, once("ping -c1 -W1 site || { echo 'error: site is unreachable'; exit 1; }")),
             ("again " + once("nc site 80 </dev/null"),)),
    followed("proxy", "sends the request to a proxy", "Add site to both NO_PROXY and no_proxy",
             (*SERVED, through_proxy(no_proxy="localhost")),
             ("again " + through_proxy(no_proxy="localhost,site", NO_PROXY="site"),)),
    *alternatives("own-endpoint", WEB, "the pod itself is the only endpoint", ADVICE,
                  [service(port=TO_8080), deployment(container=waits_for("http://web/main", IN_BACKGROUND))],
                  ["Use localhost with the Service's targetPort",
                   deployment(container=waits_for("http://localhost:8080/main", IN_BACKGROUND))],
                  ["do not let the pod wait", deployment(container=command(SERVES)),
                   "until deployment/web", reaches("http://web/main", WEB)]),
)

TOKEN = '-H "Authorization: Bearer `cat /var/run/secrets/kubernetes.io/serviceaccount/token`"'
LISTS_PODS = f"curl -ks -A client --fail-with-body {TOKEN} https://kubernetes.default.svc/api/v1/namespaces/NS/pods?limit=1"
ROLE = "create role reader --verb=list --resource=pods"
ROBOT = ("create serviceaccount robot", ROLE, "create rolebinding reader --role=reader --serviceaccount=NS:robot")
MAY_LIST = (ROLE, "create rolebinding reader --role=reader --serviceaccount=NS:default")

OF_API_ACCESS = (
    situation("api-permission", "pod/web", "none of its roles allows it", CONDITIONAL,
              once(LISTS_PODS), FAILED, FOLLOW, RUN, "again " + once(LISTS_PODS)),
    commanded("api-spare-account", "The ServiceAccount robot may", *ROBOT, once(LISTS_PODS)),
    *alternatives("api-used-account", "pod/web", "The ServiceAccount robot may", CONDITIONAL,
                  [*ROBOT, single_pod("other", ", serviceAccountName: robot", command("exec sleep 999")),
                   once(LISTS_PODS), FAILED],
                  ["", RUN, "again " + once(LISTS_PODS)],
                  ["Or use the ServiceAccount robot", "again " + once(LISTS_PODS, pod=", serviceAccountName: robot")]),
    followed("api-anonymous", "its requests have no credentials", "serviceaccount/token as bearer token",
             (*MAY_LIST, once(LISTS_PODS.replace(TOKEN, ""))), ("again " + once(LISTS_PODS),)),
    commanded("api-no-token", "the pod has automountServiceAccountToken: false",
              *MAY_LIST, once(f"cat /var/run/secrets/kubernetes.io/serviceaccount/namespace; {LISTS_PODS}",
                              pod=", automountServiceAccountToken: false")),
)
# fmt: on
