"""Further remedies that only a real program can confirm. See `real_programs`."""

import json

from tests.tools.why.manifests import (
    ADVICE,
    COMMAND,
    CONDITIONAL,
    FOLLOW,
    RUN,
    WEB,
    alternatives,
    claim,
    deployment,
    manifest,
    policy,
    service,
    situation,
)
from tests.tools.why.real_programs import (
    CLIENT,
    CONF,
    FAILED,
    IMAGE,
    PATIENT_CLIENT,
    PORT,
    SCRATCH,
    SERVES,
    SITE,
    SITE_SERVICE,
    USER,
    WITH_CONF,
    advised,
    calls,
    command,
    commanded,
    env,
    followed,
    init,
    mounts,
    needs,
    once,
    routed,
    server,
    volumes,
)

TWO_KEYS = manifest("ConfigMap", "conf", "data: {first: a, second: b}")
CLAIMED = "{name: w, persistentVolumeClaim: {claimName: data%s}}"
AT_W = mounts(w="/w")
HOST_PATH = "{name: w, hostPath: {path: /usr, type: %s}}"
SECOND_SERVER = f"}}, {{name: second{command(SERVES)}{PORT}"
PARSES_PORT = needs("SITE_PORT", "80", "error: invalid number in SITE_PORT: $SITE_PORT")
FAILING_HOOK = ", lifecycle: {postStart: {exec: {command: ['false']}}}"
LOCKS = "mkdir /w/lock || { echo 'error: cannot lock the data'; exit 1; }; exec sleep 999"


def words(*program: str, pod: str = "", container: str = "") -> str:
    """A pod that runs a program once, without a shell."""
    return once("", container, pod).replace('[sh, -ec, ""]', json.dumps(program))


def client(address: str) -> str:
    """A pod whose error names the address, which that of wget does not."""
    return once(f"wget -qO- http://{address}/ || {{ echo 'error: cannot connect to {address}'; exit 1; }}")


def probed(request: str, script: str = SERVES) -> str:
    return deployment(container=f"{command(script)}, readinessProbe: {{periodSeconds: 1, {request}}}")


# fmt: off
OF_PROGRAMS = (
    # Commands
    commanded("operators", "no shell reads its command", words("ls", "/app", "&&", "true")),
    commanded("without-c", "without -c, sh takes its argument", words("sh", "cat /app/main")),
    commanded("joined-c", "-c and the script are one argument", words("sh", "-c cat /app/main")),
    commanded("split-script", "only runs its first argument", words("sh", "-c", "test", "-f", "/app/main")),
    situation("unsplit-command", "pod/web", "the command is not split into words", COMMAND, words("cat /app/main")),
    situation("non-root", WEB, "runAsNonRoot", CONDITIONAL,
              deployment(container=command("exec sleep 999") + ", securityContext: {runAsNonRoot: true}")),
    situation("failing-hook", WEB, "postStart", CONDITIONAL,
              deployment(container=command("exec sleep 999") + FAILING_HOOK)),
    situation("image-name", WEB, "BOX:1", CONDITIONAL,
              deployment(container=command("exec sleep 999").replace(IMAGE, IMAGE.upper()))),
    situation("shared-port", WEB, "the containers of a pod share their ports", ADVICE,
              deployment(container=command(SERVES) + PORT + SECOND_SERVER),
              "follow: Let them listen on different ports",
              deployment(container=command(SERVES) + PORT + SECOND_SERVER.replace("8080", "8081"))),
    # Probes
    situation("probe-port", WEB, "only listens on", CONDITIONAL, probed("tcpSocket: {port: 9090}")),
    situation("probe-host", WEB, "which is the node and not the pod", CONDITIONAL,
              probed("tcpSocket: {port: 8080, host: 127.0.0.1}")),
    situation("probe-path", WEB, "statuscode: 404", CONDITIONAL, probed("httpGet: {port: 8080, path: /absent}")),
    situation("probe-ports", WEB, "only listens on", ADVICE,
              probed("tcpSocket: {port: 9090}", f"httpd -p 8081; {SERVES}"),
              "follow: Give the probe a port on which the program listens",
              probed("tcpSocket: {port: 8080}", f"httpd -p 8081; {SERVES}")),
    # Volumes
    commanded("sub-path", "its subPath app.yml is no key",
              CONF, once("dd if=/app/app.yaml", mounts(v="/app/app.yaml, subPath: app.yml"), WITH_CONF)),
    advised("sub-path-keys", "its subPath other is no key", "Name one of its keys",
            once("dd if=/app/a.conf", mounts(v="/app/a.conf, subPath: other"), WITH_CONF),
            once("dd if=/app/a.conf", mounts(v="/app/a.conf, subPath: first"), WITH_CONF), TWO_KEYS),
    advised("no-sub-path", "its volumeMount has no subPath", "Name the key in subPath",
            once("dd if=/app/a.conf", mounts(v="/app/a.conf"), WITH_CONF),
            once("dd if=/app/a.conf", mounts(v="/app/a.conf, subPath: first"), WITH_CONF), TWO_KEYS),
    commanded("mount-of-other", "only the container first mounts",
              once("cat /w/page.html", "", volumes(SCRATCH) + init("echo a >/w/page.html", AT_W))),
    advised("file-of-other", "has this file in", "Mount the volume at /v",
            once("cat /v/page.html", "", volumes(SCRATCH) + init("echo a >/w/page.html", AT_W)),
            once("cat /v/page.html", mounts(w="/v"), volumes(SCRATCH) + init("echo a >/w/page.html", AT_W))),
    advised("read-only-claim", "uses its claim with readOnly", "Remove readOnly from the volume",
            once("touch /w/a", AT_W, volumes(CLAIMED % ", readOnly: true")),
            once("touch /w/a", AT_W, volumes(CLAIMED % "")), claim("data")),
    advised("full-root", "is the root of", "or a subPath",
            once("echo 'error: directory /w exists but is not empty'; test -z \"$(ls /w)\"", AT_W,
                 volumes(CLAIMED % "") + init("mkdir -p /w/lost+found", AT_W)),
            once('test -z "$(ls /w)"', mounts(w="/w, subPath: db"), volumes(CLAIMED % "")), claim("data")),
    advised("volume-owner", "Not all volumes follow fsGroup", "in an init container",
            once("touch /w/db/a", AT_W + USER, volumes(SCRATCH) + ", securityContext: {fsGroup: 7}"
                 + init("mkdir -m 700 /w/db", AT_W)),
            once("touch /w/db/a", AT_W + USER, volumes(SCRATCH) + ", securityContext: {fsGroup: 7}"
                 + init("mkdir -m 700 /w/db; chown 7 /w/db", AT_W))),
    situation("host-path-type", "pod/web", "hostPath type check failed", ADVICE,
              once("true", AT_W, volumes(HOST_PATH % "File")),
              "follow: Correct the path or its type",
              "again " + once("true", AT_W, volumes(HOST_PATH % "Directory"))),
    situation("locked-data", WEB, "uses the same claim data", ADVICE,
              claim("data"), deployment(replicas=2, container=command(LOCKS) + AT_W, pod=volumes(CLAIMED % "")),
              "follow: Run one pod", "scale deployment web --replicas=1"),
    # Variables
    *alternatives("service-link", "pod/web", "the Service site sets the variable SITE_PORT", CONDITIONAL,
                  [*SITE, once(PARSES_PORT.replace('"$SITE_PORT"', '"${SITE_PORT:-80}"')), FAILED],
                  ["", RUN],
                  ["set SITE_PORT in its env", "again " + once(PARSES_PORT, env(SITE_PORT="80"))]),
    *alternatives("no-shell", "pod/web", "no shell reads it", CONDITIONAL,
                  [words("cat", "$FILE", container=env(FILE="/app/main")), FAILED],
                  ["", RUN],
                  ["use a shell", "again " + once("cat $FILE", env(FILE="/app/main"))]),
    advised("variable-of-image", "env cannot extend a variable of the image", "Write the whole value",
            words("/bin/sh", "-ec", "/bin/busybox which cat || { echo 'error: cat not found'; exit 1; }",
                  container=env(PATH="/app:$(PATH)")),
            words("/bin/sh", "-ec", "/bin/busybox which cat", container=env(PATH="/app:/bin"))),
    # Connections
    followed("service-missing", "there is no Service NS/catalog", "Create the Service",
             (server(), client("catalog:80")),
             (SITE_SERVICE.replace("name: site", "name: catalog"),
              "again " + once(calls("http://catalog/", tries=60)))),
    followed("service-protocol", "the port of the Service site is UDP", "Change its protocol to TCP",
             (server(), service("{app: site}", "port: 80, targetPort: 8080, protocol: UDP", name="site"), CLIENT),
             (SITE_SERVICE, PATIENT_CLIENT)),
    commanded("node-dns", "the dnsPolicy Default uses the DNS of the node",
              *SITE, once(calls("http://site/main", tries=3), "", ", dnsPolicy: Default")),
    situation("other-port", "service/site", "which is not open", CONDITIONAL,
              server(), service("{app: site}", "port: 80", name="site")),
    situation("other-ports", "service/site", "which is not open", ADVICE,
              deployment("site", container=command(f"httpd -p 8081; {SERVES}")),
              service("{app: site}", "port: 80", name="site"),
              "follow: Use the port that your clients need as targetPort", SITE_SERVICE),
    situation("policy-port", "service/site", "admits only the ports", ADVICE,
              *SITE, policy("guard", "podSelector: {}, ingress: [{ports: [{port: 80}]}]"),
              "follow: names the ports of pods", policy("guard", "podSelector: {}, ingress: [{ports: [{port: 8080}]}]"),
              once(calls("http://site/main", tries=60)), "until pod/web"),
    # Ingresses
    situation("wildcard-path", "ingress/web", "it is no pattern", CONDITIONAL,
              *SITE, routed("/*"), "until GET /main 404", FOLLOW, RUN, "until GET /main 200"),
    situation("no-regex", "ingress/web", "it is no pattern", CONDITIONAL,
              *SITE, routed("/m[a-z]+", "ImplementationSpecific"), "until GET /main 404",
              FOLLOW, RUN, "until GET /main 200"),
    situation("rule-without-paths", "ingress/web", "has no paths", ADVICE,
              *SITE, routed("/").replace(".com, http:", ".com}, {host: NS.example.org, http:"),
              "follow: Put host and http into one item", routed("/"), "until GET /main 200"),
    situation("no-rewrite", "ingress/web", "has no group", ADVICE,
              *SITE, routed("/", rewrite_target="/absent"), "until GET /main 404",
              "follow: Remove it", routed("/"), "until GET /main 200"),
)
# fmt: on
