"""The remedies for the limits of the engine `process` without root, and for the resources of a machine.

tests/e2e/test_machine_advice.py provides the clusters, and the actions of the steps `do`.
"""

from tests.tools.why.manifests import (
    ADVICE,
    CONDITIONAL,
    FOLLOW,
    RUN,
    WEB,
    Situation,
    deployment,
    service,
    single_pod,
    situation,
)
from tests.tools.why.real_programs import (
    AT_V,
    GROUP_READS,
    IMAGE,
    KEY,
    SCRATCH,
    USER,
    command,
    env,
    once,
    volumes,
)
from tests.tools.why.remedies_of_containers import POD, STAYS
from tests.tools.why.remedies_of_programs import AT_W, words

POD_IP = ", env: [{name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}]"
NEW_CLUSTER = "follow: create another one with --name"
FORGET_WARNINGS = "delete events --all --wait=false"  # The advice says that they count for five more minutes.


def in_image(manifest: str) -> str:
    """The same pods with a shell that only the image has, so that the engine `process` runs their image."""
    return manifest.replace("[sh, -ec,", "[ash, -ec,")


def image_server(port: int, name: str = "web") -> str:
    return in_image(deployment(name, container=command(f"exec httpd -f -p 0.0.0.0:{port} -h /app")))


def machine_server(address: str, replicas: int = 1) -> str:
    """A Deployment that runs busybox of the machine in the engine `process`. It is ready while it has its port."""
    port = address.rpartition(":")[2]
    probe = f", readinessProbe: {{periodSeconds: 1, tcpSocket: {{port: {port}}}}}"
    container = command(f"exec busybox httpd -f -p {address} -h /usr") + POD_IP + probe
    return deployment(replicas=replicas, container=container)


def node_port(number: int) -> str:
    return service(port=f"port: 8080, nodePort: {number}", more=", type: NodePort")


def up_to_advice(whole: Situation) -> Situation:
    """Returns the part of a situation of FOR_OTHER_ENGINE that happens in the first cluster."""
    end = next(at for at, step in enumerate(whole.steps) if step.startswith(FOLLOW))
    return whole._replace(steps=whole.steps[: end + 1])


FINDS_SERVER = "for n in 1 2 3 4 5 6; do sleep 0.5; busybox wget -qO- %s && exit; done; exit 1"
SECOND_SLEEPER = f"}}, {{name: second{command('exec sleep 777')}"
CHANGES_OWNER = once("touch /w/a; chown 7 /w/a", AT_W, volumes(SCRATCH))
STOP_PODS = ("delete deployment web --cascade=foreground --wait=false", "until not kubectl get deployment web")
TOOL = words("own-tool", container=", imagePullPolicy: Never").replace(IMAGE, "NS:1")

# fmt: off
WITHOUT_USERS = situation(
    "no-users", POD, "nstall the package uidmap", ADVICE,
    in_image(CHANGES_OWNER), "follow: minik8s doctor", "do get_further_users", "again " + in_image(CHANGES_OWNER),
)

IN_ENGINE_PROCESS = (
    situation("stop-for-pod", WEB, "is in use by", ADVICE,
              "do listen 0.0.0.0 7001", image_server(7001), "follow: Stop that program", "do close 7001"),
    situation("loopback-for-pod", WEB, "is in use by", ADVICE,
              "do listen 0.0.0.0 7002", image_server(7002), "follow: let it listen only on 127.0.0.1",
              "do close 7002", "do listen 127.0.0.1 7002"),
    situation("all-addresses", WEB, "its program must listen on $POD_IP", ADVICE,
              deployment(replicas=2, container=command("exec busybox httpd -f -p 0.0.0.0:7003")),
              "follow: Pass it the variable POD_IP", *STOP_PODS, machine_server("$POD_IP:7003", replicas=2)),
    situation("stop-for-program", WEB, "takes the port from it", ADVICE,
              "do listen 0.0.0.0 7004",
              deployment(container=command("exec busybox httpd -f -p $POD_IP:7004") + POD_IP),
              "follow: Stop that program", "do close 7004", machine_server("$POD_IP:7004")),
    situation("stop-for-service", "service/web", "is not served to the programs of this machine", ADVICE,
              "do listen 0.0.0.0 7005", image_server(8080), service(port="port: 7005, targetPort: 8080"),
              "follow: Stop the program that has this port", "do close 7005", "do request 7005", FORGET_WARNINGS),
    situation("pod-for-service", "service/web", "is not served to the programs of this machine", ADVICE,
              machine_server("0.0.0.0:7006"), "until deployment/web", service(port="port: 7006"),
              "follow: A pod must listen on $POD_IP",
              *STOP_PODS, machine_server("$POD_IP:7006"), "do request 7006", FORGET_WARNINGS),
    situation("other-node-port", "service/web", "another program has the node port 31001", ADVICE,
              "do listen 0.0.0.0 31001", image_server(8080), node_port(31001),
              "follow: Choose another nodePort", node_port(31002), "do request_node 31002", FORGET_WARNINGS),
    situation("free-node-port", "service/web", "another program has the node port 31003", ADVICE,
              "do listen 0.0.0.0 31003", image_server(8080), node_port(31003),
              "follow: or free this one", "do close 31003", "do request_node 31003", FORGET_WARNINGS),
    situation("privileged-port", "service/web", "a port below 1024", ADVICE,
              image_server(8080), service(port="port: 80, targetPort: 8080"),
              "follow: Change the port 80/TCP", service(port="port: 8080"), "do request 8080"),
    situation("sctp", "service/web", "7007/SCTP", ADVICE,
              image_server(7007), service(port="port: 7007, protocol: SCTP"),
              "follow: Use TCP or UDP", service(port="port: 7007"), "do request 7007"),
    situation("no-tool", POD, "a command needs no image if it is in the PATH", ADVICE,
              TOOL, "follow: minik8s image load", "do load_tool NS:1"),
)

FOR_OTHER_ENGINE = (
    # The steps before `follow:` are taken in both clusters, and those after it in the one with the engine `oci`.
    situation("files-of-image", POD, "which does not see the files of the image", ADVICE,
              once("/app/run"), NEW_CLUSTER),
    situation("unknown-need", POD, "If it needs the image", ADVICE, once("test -f /app/main"), FOLLOW),
    situation("users-of-image", POD, "which has no user but yours", ADVICE, CHANGES_OWNER, NEW_CLUSTER),
    situation("cluster-dns", POD, "only if root runs the cluster", ADVICE,
              once("busybox nslookup -type=a kubernetes.default.svc.cluster.local"), NEW_CLUSTER),
    situation("low-service-port", POD, "which reaches no port below 1024", ADVICE,
              image_server(8080, "site"), service("{app: site}", "port: 80, targetPort: 8080", name="site"),
              "until service/site", once(FINDS_SERVER % "http://site/main"), NEW_CLUSTER),
    situation("two-localhosts", POD, "shares no localhost", ADVICE,
              once(FINDS_SERVER % "http://localhost:7080/main",
                   in_image(f"}}, {{name: site{command('timeout 20 httpd -f -p 7080 -h /app || true')}")), NEW_CLUSTER),
    situation("ignored-user", POD, "which ignores runAsGroup, runAsUser", ADVICE,
              single_pod("web", container=command(STAYS) + USER), NEW_CLUSTER,
              "until kubectl exec web -- sh -c 'test $(id -u) = 7'"),
    situation("ignored-group", POD, "does not apply fsGroup", ADVICE,
              KEY, in_image(once("cat /v/server.key >/dev/null", AT_V + USER, GROUP_READS)), NEW_CLUSTER),
    situation("ignored-sharing", POD, "ignores shareProcessNamespace", ADVICE,
              in_image(single_pod("web", ", shareProcessNamespace: true", command(STAYS) + SECOND_SLEEPER)),
              NEW_CLUSTER, "until kubectl exec web -c c -- sh -c 'ps | grep 77[7]'"),
    situation("own-ports", WEB, "is in use by", ADVICE,
              "do listen 0.0.0.0 7010", image_server(7010), "follow: pods have ports of their own",
              "until kubectl exec deployment/web -- wget -qO- http://localhost:7010/main"),
    situation("own-addresses", WEB, "its program must listen on $POD_IP", ADVICE,
              "do listen 127.0.0.1 7011", deployment(container=command("exec busybox httpd -f -p 0.0.0.0:7011 -h /")),
              "follow: or use `minik8s up --engine oci`",
              "until kubectl exec deployment/web -- wget -qO- http://localhost:7011/app/main"),
)
# fmt: on


def limited(script: str, container: str = "", pod: str = "") -> str:
    return once(script, f"{container}, resources: {{limits: {{memory: 32Mi}}}}", pod)


def writes(size: str) -> str:
    probe = ", readinessProbe: {periodSeconds: 1, exec: {command: [cat, /ready]}}"
    return command(f"dd if=/dev/zero of=/data count=1 bs={size}; touch /ready; {STAYS}") + probe


ALLOCATES = "exec dd if=/dev/zero of=/dev/null count=1 bs=%s"

# fmt: off
OVER_LIMITS = (
    situation("memory-limit", POD, "was killed for lack of memory", CONDITIONAL, limited(ALLOCATES % "40M")),
    situation("heap", POD, "-Xmx100m in the variable JAVA_OPTS allows a heap", CONDITIONAL,
              limited(ALLOCATES % "100M", env(JAVA_OPTS="-Xmx100m"))),
    situation("files-in-memory", POD, "The files in /w count too", CONDITIONAL,
              limited("dd if=/dev/zero of=/w/a bs=1M count=20; " + ALLOCATES % "20M", AT_W,
                      volumes("{name: w, emptyDir: {medium: Memory}}"))),
)

EVICTED = situation(
    # After the command, the same shortage costs the pod that has no request, although it uses less.
    "evicted", WEB, "Container c was using 90Mi", CONDITIONAL,
    single_pod("other", container=writes("40M")), deployment(container=writes("80M")), "until pod/other",
    "until deployment/web", "do cause_eviction", "do report_usage 90Mi", "do ask_about pod/evicted",
    FOLLOW, RUN, f"do ask_about {WEB}", "until deployment/web", "until pod/other",
    "delete pods --field-selector=status.phase=Failed", "do cause_eviction",
    "wait pod/other --for=jsonpath={.status.reason}=Evicted --timeout=0s",
    "wait pods -l app=web --for=condition=Ready --timeout=0s",
)

FULL_DISK = situation(
    "full-disk", WEB, "has too little disk space", ADVICE,
    "do fill_disk", "until kubectl wait node/node-0 --for=condition=DiskPressure --timeout=0s",
    "until disk-pressure in kubectl get node node-0 -o jsonpath={.spec.taints}", deployment(container=command(STAYS)),
    "follow: Free disk space", "do free_disk",
)
# fmt: on
