"""Mistakes whose remedy only a real program can confirm, for a cluster of the engine `oci` with an image of busybox.

A pod runs a script once, and works if the script succeeds. A situation has the pod with the mistake, and either runs
the command of the answer, or has the pod as its advice describes it.
"""

import json
from collections.abc import Sequence

from tests.tools.why.manifests import (
    ADVICE,
    CONDITIONAL,
    FOLLOW,
    WEB,
    Situation,
    deployment,
    ingress,
    manifest,
    policy,
    service,
    single_pod,
    situation,
)

IMAGE = "box:1"
FAILED = "until pod/web status.phase=Failed"
USER = ", securityContext: {runAsUser: 7, runAsGroup: 7}"
SCRATCH = "{name: w, emptyDir: {}}"
CONF = manifest("ConfigMap", "conf", "data: {app.yaml: a}")
KEY = manifest("Secret", "tls", "stringData: {server.key: Zq81-x7Lm}")
LOGIN = manifest("Secret", "login", "stringData: {DB_USER: 'Kx7 q2Lm'}")
FROM_LOGIN = ", envFrom: [{secretRef: {name: login}}]"

# PostgreSQL reads its key as a user of its own, and refuses one that its group may change or others may read.
POSTGRES = """case $(stat -Lc %a /v/server.key) in [46][04]0) ;; *)
echo 'FATAL: private key file "/v/server.key" has group or world access'; exit 1; esac
exec su app -c 'cat /v/server.key >/dev/null'"""
POSTGRES_AS_USER = POSTGRES.replace("su app", "sh")
# ssh and MongoDB refuse a key that anyone but its owner may read.
SSH = """case $(stat -Lc %a /v/server.key) in [46]00) ;; *)
echo "error: permissions for '/v/server.key' are too open"; exit 1; esac; cat /v/server.key >/dev/null"""


def command(script: str) -> str:
    return f", image: '{IMAGE}', command: [sh, -ec, {json.dumps(script)}]"


def mounts(**paths: str) -> str:
    """The volumeMounts of volumes by their names. A path can be followed by further fields."""
    return f", volumeMounts: [{', '.join(f'{{name: {name}, mountPath: {path}}}' for name, path in paths.items())}]"


def volumes(*items: str) -> str:
    return f", volumes: [{', '.join(items)}]"


def env(**values: str) -> str:
    return f", env: {json.dumps([{'name': name, 'value': value} for name, value in values.items()])}"


def init(script: str, container: str = "") -> str:
    return f", initContainers: [{{name: first{command(script)}{container}}}]"


def once(script: str, container: str = "", pod: str = "") -> str:
    return single_pod("web", f", restartPolicy: Never{pod}", command(script) + container)


def probed(*words: str) -> str:
    """A Deployment whose two probes run a command. It succeeds if it names the file that has the user's name."""
    probe = f"{{periodSeconds: 1, timeoutSeconds: 30, failureThreshold: 999, exec: {{command: {json.dumps(words)}}}}}"
    script = 'touch "/$DB_USER"; exec sleep 999'
    return deployment(container=f"{command(script)}{FROM_LOGIN}, readinessProbe: {probe}, startupProbe: {probe}")


def advised(name: str, cause: str, advice: str, broken: str, changed: str, *objects: str) -> Situation:
    """The pod `broken` fails, and the pod `changed` has the change of the advice."""
    return followed(name, cause, advice, (*objects, broken), (f"again {changed}",))


def followed(name: str, cause: str, advice: str, steps: Sequence[str], changes: Sequence[str]) -> Situation:
    return situation(name, "pod/web", cause, ADVICE, *steps, FAILED, FOLLOW + advice, *changes)


def commanded(name: str, cause: str, *steps: str) -> Situation:
    return situation(name, "pod/web", cause, CONDITIONAL, *steps, FAILED)


def server(address: str = "0.0.0.0") -> str:
    """The Deployment `site`, which has the pages / and /main."""
    return deployment(
        "site", container=command(f"cp /app/main /app/index.html; exec httpd -f -p {address}:8080 -h /app")
    )


def routed(path: str, path_type: str = "Prefix", **annotations: str) -> str:
    """An Ingress for the Service `site`, with annotations of ingress-nginx."""
    text = ingress("site").replace("path: /, pathType: Prefix", f"path: '{path}', pathType: {path_type}")
    named = {f"nginx.ingress.kubernetes.io/{name.replace('_', '-')}": value for name, value in annotations.items()}
    return text.replace("{name: web}", f"{{name: web, annotations: {json.dumps(named)}}}")


def key_volume(mode: int) -> str:
    return f"{{name: v, secret: {{secretName: tls, defaultMode: {mode}}}}}"


GIVE_TO_GROUP = "set securityContext.fsGroup to its user's group, and the defaultMode to 0640"
OF_CONF = "{name: v, configMap: {name: conf}}"
WITH_CONF = volumes(OF_CONF)
AT_V = mounts(v="/v")
GROUP_READS = volumes(key_volume(0o640)) + ", securityContext: {fsGroup: 7}"
COPY_KEY = init("cp /s/server.key /v; chown 7 /v/server.key; chmod 0400 /v/server.key", mounts(v="/s", w="/v"))
NEEDS_URL = 'test "$URL" = db/a || { echo "error: cannot parse $URL"; exit 1; }'
NEEDS_NAME = ': "${DB_NAME:?is not set}"'
READ_ONLY_ROOT = ", securityContext: {readOnlyRootFilesystem: true}"
WRITES = init("mkdir -p /w; echo a >/w/page.html", mounts(w="/w"))
SITE_SERVICE = service("{app: site}", "port: 80, targetPort: 8080", name="site")
SITE = (server(), SITE_SERVICE, "until service/site")
PATTERN = routed("/shop(/|$)(.*)", rewrite_target="/$2")
FROM_CONTROLLER = """podSelector: {}, ingress: [{ports: [{port: 8080}],
  from: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: ingress-nginx}}}]}]"""

# fmt: off
WITH_PROGRAMS = (
    # Probes
    situation("probe-variable", WEB, "no shell replaces $(DB_USER)", CONDITIONAL, LOGIN, probed("cat", "/$(DB_USER)")),
    situation("probe-script", WEB, "the kubelet does not replace $(DB_USER)", CONDITIONAL,
              LOGIN, probed("sh", "-c", 'test -f "/$(DB_USER)"')),
    # Private keys
    advised("key-of-root", "has the mode 0600", GIVE_TO_GROUP,
            once(POSTGRES, AT_V, volumes(key_volume(0o600))), once(POSTGRES, AT_V, GROUP_READS), KEY),
    advised("key-of-all", "has the mode 0644", GIVE_TO_GROUP,
            once(POSTGRES, AT_V, volumes(key_volume(0o644))), once(POSTGRES, AT_V, GROUP_READS), KEY),
    commanded("key-for-user", "has the mode 0644",
              KEY, once(POSTGRES_AS_USER, AT_V + USER, volumes(key_volume(0o644)))),
    commanded("key-without-group", "the pod has no fsGroup",
              KEY, once(POSTGRES_AS_USER, AT_V + USER, volumes(key_volume(0o600)))),
    commanded("key-too-open", "has the mode 0644", KEY, once(SSH, AT_V, volumes(key_volume(0o644)))),
    advised("key-of-owner", "fsGroup lets the group read it", "Let an init container copy it",
            once(SSH, AT_V + USER, GROUP_READS),
            once(SSH, mounts(w="/v") + USER, volumes(key_volume(0o640), SCRATCH) + COPY_KEY), KEY),
    # Paths
    advised("other-path", "puts this file at /v/app.yaml", "Change the mountPath",
            once("cat /conf/app.yaml", AT_V, WITH_CONF), once("cat /conf/app.yaml", mounts(v="/conf"), WITH_CONF),
            CONF),
    advised("other-key", "has no file app.yml, but app.yaml", "change the path that the program reads",
            once("cat /v/app.yml", AT_V, WITH_CONF), once("cat /v/app.yaml", AT_V, WITH_CONF), CONF),
    advised("hidden-file", "The mount hides the image's files", "mount each key with subPath",
            once("cat /app/main /app/app.yaml", mounts(v="/app"), WITH_CONF),
            once("cat /app/main /app/app.yaml", mounts(v="/app/app.yaml, subPath: app.yaml"), WITH_CONF), CONF),
    advised("not-mounted", "no container mounts", "Add it to the volumeMounts",
            once("cat /v/app.yaml", "", WITH_CONF), once("cat /v/app.yaml", AT_V, WITH_CONF), CONF),
    advised("two-paths", "is at /w in the container first, but at /v", "Use the same mountPath in both",
            once("cat /w/page.html", mounts(w="/v"), volumes(SCRATCH) + WRITES),
            once("cat /w/page.html", mounts(w="/w"), volumes(SCRATCH) + WRITES)),
    advised("own-files", "has a file system of its own", "Mount one emptyDir volume at this directory in both",
            once("cat /w/page.html", "", init("mkdir -p /w; echo a >/w/page.html")),
            once("cat /w/page.html", mounts(w="/w"), volumes(SCRATCH) + WRITES)),
    commanded("directory", "its volumeMount has no subPath",
              CONF, once("dd if=/app/app.yaml", mounts(v="/app/app.yaml"), WITH_CONF)),
    advised("read-only-root", "has readOnlyRootFilesystem", "Mount an emptyDir volume at the directory",
            once("mkdir /tmp/cache", READ_ONLY_ROOT),
            once("mkdir /tmp/cache", READ_ONLY_ROOT + mounts(w="/tmp"), volumes(SCRATCH))),
    advised("read-only-volume", "is always read-only", "Let an init container copy its files",
            once("touch /v/app.yaml", AT_V, WITH_CONF),
            once("cat /v/app.yaml; touch /v/app.yaml", mounts(w="/v"),
                 volumes(OF_CONF, SCRATCH) + init("cp /s/* /v", mounts(v="/s", w="/v"))), CONF),
    advised("image-owner", "belongs to the image", "mount an emptyDir volume there",
            once("mkdir /app/cache", USER), once("mkdir /app/cache", USER + mounts(w="/app"), volumes(SCRATCH))),
    commanded("script-mode", "so it is not executable",
              manifest("ConfigMap", "conf", r'data: {run.sh: "#!/bin/sh\ntrue"}'), once("/v/run.sh", AT_V, WITH_CONF)),
    advised("capabilities", "drops the capabilities CHOWN", "Add those that it needs",
            once("chown 7 /app/main", ", securityContext: {capabilities: {drop: [ALL]}}"),
            once("chown 7 /app/main", ", securityContext: {capabilities: {drop: [ALL], add: [CHOWN]}}")),
    # Variables
    advised("variable-order", "it is defined later in env", "Move HOST before URL",
            once(NEEDS_URL, env(URL="$(HOST)/a", HOST="db")), once(NEEDS_URL, env(HOST="db", URL="$(HOST)/a"))),
    advised("variable-undefined", "the container has no such variable", "Define it in env",
            once(NEEDS_URL, env(URL="$(HOST)/a")), once(NEEDS_URL, env(HOST="db", URL="$(HOST)/a"))),
    advised("variable-in-map", "in the values of a ConfigMap", "Set this variable in the container's env",
            once(NEEDS_URL, env(HOST="db") + ", envFrom: [{configMapRef: {name: conf}}]"),
            once(NEEDS_URL, env(HOST="db", URL="$(HOST)/a") + ", envFrom: [{configMapRef: {name: conf}}]"),
            manifest("ConfigMap", "conf", "data: {URL: $(HOST)/a}")),
    advised("variable-missing", "neither its env nor its envFrom sets it", "Add it to the container's env",
            once(NEEDS_NAME), once(NEEDS_NAME, env(DB_NAME="a"))),
    commanded("variable-unused", "the ConfigMap conf has this key",
              manifest("ConfigMap", "conf", "data: {DB_NAME: a}"), once(NEEDS_NAME)),
    # Services and Ingresses
    situation("localhost", "service/site", "only listens on 127.0.0.1:8080", ADVICE,
              server("127.0.0.1"), SITE_SERVICE, "follow: Let it listen on 0.0.0.0", server()),
    situation("prefix", "ingress/web", "no group, so each request below /shop reaches", ADVICE,
              *SITE, routed("/shop", rewrite_target="/absent"), "until GET /shop/main 404",
              "follow: write the path as /PREFIX(/|$)(.*), with the rewrite-target /$2",
              PATTERN, "until GET /shop/main 200"),
    situation("group", "ingress/web", "uses the group $2", ADVICE,
              *SITE, routed("/shop", rewrite_target="/$2"),
              "follow: Write the path as /PREFIX(/|$)(.*)", PATTERN, "until GET /shop/main 200"),
    situation("exact-pattern", "ingress/web", "has the pathType Exact", ADVICE,
              *SITE, routed("/.*", "Exact"), "until GET /main 404",
              "follow: Use the pathType Prefix without a pattern", routed("/"), "until GET /main 200"),
    situation("exact-regex", "ingress/web", "has the pathType Exact", ADVICE,
              *SITE, routed("/.*", "Exact"), "until GET /main 404",
              "follow: or ImplementationSpecific with use-regex",
              routed("/.*", "ImplementationSpecific", use_regex="true"), "until GET /main 200"),
    situation("controller-denied", "ingress/web", "does not admit the ingress controller", ADVICE,
              *SITE, routed("/"), policy("guard", "podSelector: {}, ingress: [{from: [{podSelector: {}}]}]"),
              single_pod("client", container=command("exec sleep 999")),
              "follow: Admit the pod's port 8080 from the namespace with kubernetes.io/metadata.name=ingress-nginx",
              policy("controller", FROM_CONTROLLER), "until GET /main 200"),
)
# fmt: on


def calls(url: str, *, tries: int = 1) -> str:
    """A script that gets a page. New rules of the proxy, of DNS and of policies need a moment."""
    attempt = f"timeout 5 wget -qO- {url} && exit; [ $? = 1 ] || echo 'error: timed out'"
    return f"for n in $(seq {tries}); do {attempt}; sleep 0.5; done; exit 1"


def needs(name: str, value: str, error: str) -> str:
    return f'test "${name}" = {value} || {{ echo "{error}"; exit 1; }}'


def secret_of(value: str) -> str:
    return manifest("Secret", "login", f"stringData: {{DB_PASSWORD: {json.dumps(value)}}}")


def config(data: str) -> str:
    return manifest("ConfigMap", "conf", f"data: {data}")


FROM_CONF = ", envFrom: [{configMapRef: {name: conf%s}}]"
LOGS_IN = once(needs("DB_PASSWORD", "Kx7-q2Lm9", "error: password authentication failed"), FROM_LOGIN)
PARSES = needs("WORKERS", "4", "error: invalid value for WORKERS")
CLIENT = once(calls("http://site/main"))
PATIENT_CLIENT = "again " + once(calls("http://site/main", tries=60))
OF_CLIENTS = "podSelector: {matchExpressions: [{key: app, operator: DoesNotExist}]}, policyTypes: [Egress]"
TO_DNS = """egress: [{ports: [{port: 53, protocol: UDP}, {port: 53}],
  to: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: kube-system}}}]}]"""
SERVES = "exec httpd -f -p 8080 -h /app"
LOCAL_CLIENT = f"{{name: wait{command(calls('http://localhost:8080/main', tries=3))}}}"
PORT = ", ports: [{containerPort: 8080}]"
SIDECAR = f"{{name: site{command(SERVES)}{PORT}, restartPolicy: Always, startupProbe: {{tcpSocket: {{port: 8080}}}}}}"
RUNS_SCRIPT = once("/v/run.sh", AT_V, volumes("{name: v, configMap: {name: conf, defaultMode: 493}}"))
LABEL = """, env: [{name: DB_NAME, valueFrom: {fieldRef: {fieldPath: "metadata.labels['db']"}}}]"""
PROBE = ", readinessProbe: {periodSeconds: 1, tcpSocket: {port: 8080}}"

# fmt: off
MORE_WITH_PROGRAMS = (
    # Paths
    advised("near-path", "the ConfigMap conf is at /conf", "Correct the mountPath",
            once("ls /config/", mounts(v="/conf"), WITH_CONF), once("ls /config/", mounts(v="/config"), WITH_CONF),
            CONF),
    advised("hidden-by-scratch", "can't open '/app/main'", "mount the volume at another path",
            once("cat /app/main", mounts(w="/app"), volumes(SCRATCH)),
            once("cat /app/main", mounts(w="/w"), volumes(SCRATCH))),
    advised("volume-for-file", "is a directory, because", "Mount the volume at the directory of the file",
            once("touch /w/db; dd if=/w/db", mounts(w="/w/db"), volumes(SCRATCH)),
            once("touch /w/db; dd if=/w/db", mounts(w="/w"), volumes(SCRATCH))),
    advised("variable-for-file", "and not a file", "Mount it as a volume",
            once("cat /v/app.yaml", FROM_CONF % ""), once("cat /v/app.yaml", AT_V, WITH_CONF), CONF),
    followed("line-ends", "CRLF", "Convert the file with dos2unix",
             (config(r'{run.sh: "#!/bin/sh\r\ntrue\r\n"}'), RUNS_SCRIPT),
             (config(r'{run.sh: "#!/bin/sh\ntrue\n"}'), f"again {RUNS_SCRIPT}")),
    advised("owner", "who may neither become another", "run it as its image expects",
            once("chown 8 /app/main", USER), once("chown 8 /app/main")),
    commanded("read-only-mount", "with readOnly",
              once("touch /w/a", mounts(w="/w, readOnly: true"), volumes(SCRATCH))),
    # Variables
    advised("variable-empty", "the variable DB_NAME is empty", "Give it a value",
            once(NEEDS_NAME, env(DB_NAME="")), once(NEEDS_NAME, env(DB_NAME="a"))),
    advised("variable-case", "it has the variable db_name", "or rename that one",
            once(NEEDS_NAME, env(db_name="a")), once(NEEDS_NAME, env(DB_NAME="a"))),
    advised("variable-elsewhere", "only the container first has it", "Add it to this container's env",
            once(NEEDS_NAME, "", init("true", env(DB_NAME="a"))), once(NEEDS_NAME, env(DB_NAME="a"), init("true"))),
    advised("variable-label", "labels have no db", "Add it to the pod template",
            once(NEEDS_NAME, LABEL), once(NEEDS_NAME, LABEL).replace("{name: web}", "{name: web, labels: {db: a}}")),
    advised("variable-quotes", "quotation marks are part of its value", "Correct its value",
            once(PARSES, env(WORKERS='"4"')), once(PARSES, env(WORKERS="4"))),
    followed("variable-optional", "the reference to it is optional", "Create it, and restart the pod",
             (once(NEEDS_NAME, FROM_CONF % ", optional: true"),),
             (config("{DB_NAME: a}"), "again " + once(NEEDS_NAME, FROM_CONF % ", optional: true"))),
    followed("variable-file", "only a line in the value", "which makes each line a key, and use it in envFrom",
             (config("{.env: DB_NAME=a}"), once(NEEDS_NAME)),
             (config("{DB_NAME: a}"), "again " + once(NEEDS_NAME, FROM_CONF % ""))),
    followed("secret-line-break", "ends with a line break", "or with stringData",
             (secret_of("Kx7-q2Lm9\n"), LOGS_IN), (secret_of("Kx7-q2Lm9"), f"again {LOGS_IN}")),
    followed("secret-twice", "is still in base64", "take the plain value",
             (secret_of("S3g3LXEyTG05"), LOGS_IN), (secret_of("Kx7-q2Lm9"), f"again {LOGS_IN}")),
    # Connections
    followed("no-service", "only Services have DNS names", "expose deployment site --port=8080",
             (server(), once(calls("http://site:8080/main"))),
             ("expose deployment site --port=8080", "again " + once(calls("http://site:8080/main", tries=60)))),
    followed("dns-denied", "no rule allows DNS", "Allow egress to the port 53, UDP and TCP",
             (*SITE, policy("own", OF_CLIENTS + ", egress: [{to: [{podSelector: {}}]}]"), CLIENT),
             (policy("dns", f"{OF_CLIENTS}, {TO_DNS}"), PATIENT_CLIENT)),
    followed("port-denied", "arrives at the pod's port 8080", "Change the rule",
             (policy("guard", "podSelector: {}, ingress: [{ports: [{port: 80}]}]"), *SITE, CLIENT),
             (policy("guard", "podSelector: {}, ingress: [{ports: [{port: 8080}]}]"), PATIENT_CLIENT)),
    advised("later-container", "only starts after the init containers", "Make it a sidecar",
            once(SERVES, PORT, f", initContainers: [{LOCAL_CLIENT}]"),
            once("true", "", f", initContainers: [{SIDECAR}, {LOCAL_CLIENT}]")),
    situation("endless-init", "pod/web", "has not ended since", ADVICE,
              once("true", "", init(SERVES)), "follow: give it the restartPolicy Always",
              "again " + once("true", "", init(SERVES, ", restartPolicy: Always"))),
    situation("probe-localhost", WEB, "but probes go to the pod's address", ADVICE,
              deployment(container=command(SERVES.replace("8080", "127.0.0.1:8080")) + PROBE),
              "follow: Let it listen on 0.0.0.0", deployment(container=command(SERVES) + PROBE)),
    situation("no-server", "service/site", "listens on no TCP port", ADVICE,
              deployment("site", container=command("exec sleep 999")), SITE_SERVICE,
              "follow: Let a program listen on 0.0.0.0:8080", server()),
    situation("backend-404", "ingress/web", "answer 404 to /shop", ADVICE,
              deployment("site", container=command(f"""echo '"GET /shop/main HTTP/1.1" 404 -'; {SERVES}""")),
              SITE_SERVICE, routed("/shop"), "until GET /shop/main 404",
              "follow: use the path /shop(/|$)(.*) with the annotation rewrite-target /$2",
              PATTERN, "until GET /shop/main 200", server()),  # The old pod's log keeps the failed request.
)
# fmt: on
