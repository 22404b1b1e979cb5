"""Broken manifests that people really have, each in a namespace of its own.

`live_run` applies them to a cluster, asks `minik8s why`, runs its second line, and records the objects. `test_recorded`
asks the same with the recorded objects.
"""

from typing import NamedTuple


class Case(NamedTuple):
    """Broken manifests; the question, in which NS is the namespace; and the cause, which the first line must name."""

    name: str
    question: str
    cause: str
    manifests: str
    steps: tuple[str, ...] = ()  # commands after the manifests are applied


def deployment(name: str = "web", spec: str = "", pod: str = "", container: str = "", replicas: int = 1) -> str:
    """A Deployment whose container sleeps; the texts are more YAML in flow style."""
    command = "" if "command" in container else ", command: [sleep, '3600']"
    image = "" if "image:" in container else ", image: 'localhost:REGISTRY/web'"
    return f"""
apiVersion: apps/v1
kind: Deployment
metadata: {{name: {name}}}
spec:
  replicas: {replicas}
  selector: {{matchLabels: {{app: {name}}}}}
  {spec}
  template:
    metadata: {{labels: {{app: {name}}}}}
    spec: {{terminationGracePeriodSeconds: 0, containers: [{{name: c{image}{command}{container}}}]{pod}}}
---"""


def claim(name: str, more: str, size: str = "1Gi") -> str:
    """A PersistentVolumeClaim."""
    return f"""
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {{name: {name}}}
spec: {{accessModes: [ReadWriteOnce], resources: {{requests: {{storage: {size}}}}}{more}}}
---"""


def service(name: str, selector: str, port: str = "port: 80", more: str = "") -> str:
    """A Service with one port."""
    return f"""
apiVersion: v1
kind: Service
metadata: {{name: {name}}}
spec: {{selector: {selector}, ports: [{{{port}}}]{more}}}
---"""


def ingress(service: str, port: int, more: str = "") -> str:
    """An Ingress with one backend."""
    return f"""
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {{name: web}}
spec: {{defaultBackend: {{service: {{name: {service}, port: {{number: {port}}}}}}}{more}}}
---"""


PORT = ", ports: [{containerPort: 8080}]"
WEB = "deployment/web"
SERVER = ", command: [python3, -m, http.server, '$(PORT)'], env: [{name: PORT, value: '%d'}]"
ROLE = """
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{name: reader}}
rules: [{{apiGroups: {groups}, resources: {resources}, verbs: [get, list]}}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{name: reader}}
roleRef: {{apiGroup: rbac.authorization.k8s.io, kind: Role, name: {role}}}
subjects: [{subject}]
---"""
ALICE = "{apiGroup: rbac.authorization.k8s.io, kind: User, name: alice}"

CASES = (
    Case("selector", "service/web", "no pod has the labels app=wbe", deployment() + service("web", "{app: wbe}")),
    Case(
        "target-port",
        "service/web",
        "its pods have no port 80, but 8080",
        deployment(container=PORT) + service("web", "{app: web}"),
    ),
    Case("scaled-to-0", "service/web", "is scaled to 0", deployment(replicas=0) + service("web", "{app: web}")),
    Case(
        "node-selector",
        WEB,
        "does not have the label disk=ssd",
        deployment(pod=", nodeSelector: {disk: ssd}"),
    ),
    Case(
        "architecture",
        WEB,
        "does not have the label kubernetes.io/arch=arm65",
        deployment(pod=", nodeSelector: {kubernetes.io/arch: arm65}"),
    ),
    Case(
        "request",
        WEB,
        "left for the pod's request of 900",
        deployment(container=", resources: {requests: {cpu: 900}}"),
    ),
    Case(
        "anti-affinity",
        WEB,
        "has a pod that the anti-affinity excludes",
        deployment(
            replicas=5,
            pod=", affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: "
            "[{topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: web}}}]}}",
        ),
    ),
    Case(
        "scheduler-name",
        WEB,
        "no scheduler with the name volcano is running",
        deployment(pod=", schedulerName: volcano"),
    ),
    Case(
        "claim-missing",
        WEB,
        "there is no PersistentVolumeClaim NS/data",
        deployment(pod=", volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]"),
    ),
    Case(
        "storage-class",
        WEB,
        "there is no StorageClass fast",
        claim("data", ", storageClassName: fast")
        + deployment(pod=", volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]"),
    ),
    Case("static-volume", "pvc/data", "no volume is available", claim("data", ", storageClassName: ''")),
    Case(
        "config-map",
        WEB,
        "there is no ConfigMap NS/settings",
        deployment(container=", envFrom: [{configMapRef: {name: settings}}]"),
    ),
    Case(
        "config-map-volume",
        WEB,
        "there is no ConfigMap NS/web-conf, but web-config",
        "\napiVersion: v1\nkind: ConfigMap\nmetadata: {name: web-config}\ndata: {a: b}\n---"
        + deployment(
            container=", volumeMounts: [{name: conf, mountPath: /conf}]",
            pod=", volumes: [{name: conf, configMap: {name: web-conf}}]",
        ),
    ),
    Case(
        "secret-key",
        WEB,
        "the Secret NS/db has no key pasword, but password",
        "\napiVersion: v1\nkind: Secret\nmetadata: {name: db}\nstringData: {password: x}\n---"
        + deployment(container=", env: [{name: P, valueFrom: {secretKeyRef: {name: db, key: pasword}}}]"),
    ),
    Case(
        "image",
        WEB,
        "the image localhost:REGISTRY/shop/frontend:v2 cannot be pulled",
        deployment(),
        (
            "kubectl -n NS rollout status deployment/web --timeout=120s",
            "kubectl -n NS patch deployment web --type=json -p "
            """'[{"op":"remove","path":"/spec/template/spec/containers/0/command"},"""
            """{"op":"replace","path":"/spec/template/spec/containers/0/image","""
            """"value":"localhost:REGISTRY/shop/frontend:v2"}]'""",
        ),
    ),
    Case(
        "pull-policy",
        WEB,
        "imagePullPolicy Never forbids",
        deployment(
            container=", image: 'localhost:REGISTRY/web:1', imagePullPolicy: Never, command: [/no-such-program]"
        ),
    ),
    Case("command", WEB, "the command is not split into words", deployment(container=", command: ['sleep 3600']")),
    Case(
        "crash",
        WEB,
        "ended with exit code 3: no database",
        deployment(),
        (
            "kubectl -n NS rollout status deployment/web --timeout=120s",
            "kubectl -n NS patch deployment web --type=json -p "
            """'[{"op":"replace","path":"/spec/template/spec/containers/0/command","""
            """"value":["sh","-c","echo no database; exit 3"]}]'""",
        ),
    ),
    Case(
        "readiness-path",
        WEB,
        "the program answers 404 to the path /healthz",
        deployment(container=SERVER % 18081 + ", readinessProbe: {httpGet: {path: /healthz, port: 18081}}"),
    ),
    Case(
        "liveness-port",
        WEB,
        "it uses the port 8080, but the container listens on 18082",
        deployment(
            container=SERVER % 18082 + ", ports: [{containerPort: 18082}], livenessProbe: {periodSeconds: 1, "
            "failureThreshold: 1, tcpSocket: {port: 8080}}"
        ),
    ),
    Case(
        "quota",
        WEB,
        "the ResourceQuota NS/few is used up",
        "\napiVersion: v1\nkind: ResourceQuota\nmetadata: {name: few}\nspec: {hard: {pods: 1}}\n---"
        + deployment(replicas=0),
        (  # A quota admits all pods until it has a status.
            "kubectl -n NS wait resourcequota/few --for=jsonpath={.status.used.pods}=0 --timeout=100s",
            "kubectl -n NS scale deployment web --replicas=3",
        ),
    ),
    Case(
        "quota-requests",
        WEB,
        "requires resources that its pods do not specify",
        "\napiVersion: v1\nkind: ResourceQuota\nmetadata: {name: cpu}\n"
        "spec: {hard: {requests.cpu: 1, limits.memory: 1Gi}}\n---" + deployment(),
    ),
    Case(
        "service-account",
        WEB,
        "there is no ServiceAccount NS/robot",
        deployment(pod=", serviceAccountName: robot"),
    ),
    Case(
        "pod-security",
        WEB,
        "violate the Pod Security Standard restricted",
        deployment(),
        (
            "kubectl label namespace NS pod-security.kubernetes.io/enforce=restricted",
            "kubectl -n NS delete pod -l app=web --wait=false",
        ),
    ),
    Case(
        "webhook",
        WEB,
        "the admission webhook check.example.com does not respond",
        """
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: NS}
webhooks:
- name: check.example.com
  clientConfig: {url: 'https://localhost:CLOSED/'}
  rules: [{apiGroups: [''], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
  namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: NS}}
  admissionReviewVersions: [v1]
  sideEffects: None
  failurePolicy: Fail
---"""
        + deployment(),
    ),
    Case("paused", WEB, "it is paused", deployment(spec="paused: true")),
    Case(
        "budget",
        "pdb/web",
        "its minAvailable is 1, and it has 1 pods",
        deployment()
        + "\napiVersion: policy/v1\nkind: PodDisruptionBudget\nmetadata: {name: web}\n"
        + "spec: {minAvailable: 1, selector: {matchLabels: {app: web}}}\n---",
    ),
    Case(
        "finalizer",
        "namespace/NS",
        "it has the finalizer example.com/hold",
        "\napiVersion: v1\nkind: ConfigMap\nmetadata: {name: held, finalizers: [example.com/hold]}\n---",
        ("kubectl delete namespace NS --wait=false",),
    ),
    Case(
        "claim-in-use",
        "pvc/data",
        "uses it",
        claim("data", ", storageClassName: standard")
        + "\napiVersion: v1\nkind: Pod\nmetadata: {name: user}\nspec: {terminationGracePeriodSeconds: 0, "
        "containers: [{name: c, image: 'localhost:REGISTRY/web', command: [sleep, '3600']}], "
        "volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]}\n---",
        (
            "kubectl -n NS wait pod/user --for=condition=Ready --timeout=120s",
            "kubectl -n NS delete pvc data --wait=false",
        ),
    ),
    Case(
        "autoscaler-target",
        "hpa/web",
        "there is no Deployment NS/webb, but web",
        deployment(container=", resources: {requests: {cpu: 10m}}")
        + "\napiVersion: autoscaling/v2\nkind: HorizontalPodAutoscaler\nmetadata: {name: web}\nspec: {maxReplicas: 3, "
        "scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: webb}}\n---",
    ),
    Case(
        "autoscaler-request",
        "hpa/web",
        "have no request for cpu",
        deployment()
        + "\napiVersion: autoscaling/v2\nkind: HorizontalPodAutoscaler\nmetadata: {name: web}\nspec: {maxReplicas: 3, "
        "scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}}\n---",
    ),
    Case(
        "ingress-service",
        "ingress/web",
        "there is no Service NS/wbe, but web",
        deployment(container=PORT)
        + service("web", "{app: web}", "port: 80, targetPort: 8080")
        + ingress("wbe", 80, ", ingressClassName: nginx"),
    ),
    Case(
        "ingress-port",
        "ingress/web",
        "the Service web has no port 8080, but 80",
        deployment(container=PORT)
        + service("web", "{app: web}", "port: 80, targetPort: 8080")
        + ingress("web", 8080, ", ingressClassName: nginx"),
    ),
    Case(
        "ingress-class",
        "ingress/web",
        "there is no IngressClass ngnix",
        "\napiVersion: networking.k8s.io/v1\nkind: IngressClass\nmetadata: {name: nginx}\n"
        "spec: {controller: k8s.io/ingress-nginx}\n---"
        + deployment(container=PORT)
        + service("web", "{app: web}", "port: 80, targetPort: 8080")
        + ingress("web", 80, ", ingressClassName: ngnix"),
    ),
    Case("no-role", "--as alice list pods", "none of its roles allows it", ""),
    Case(
        "api-group",
        "--as alice list deployments",
        "lacks 'apps' in apiGroups",
        ROLE.format(groups="['']", resources="[deployments]", role="reader", subject=ALICE),
    ),
    Case(
        "role-name",
        "--as alice list pods",
        "refers to the Role readers, which does not exist",
        ROLE.format(groups="['']", resources="[pods]", role="readers", subject=ALICE),
    ),
    Case(
        "account-namespace",
        "--as system:serviceaccount:NS:robot list pods",
        "names the ServiceAccount default/robot instead of NS/robot",
        ROLE.format(
            groups="['']",
            resources="[pods]",
            role="reader",
            subject="{kind: ServiceAccount, name: robot, namespace: default}",
        ),
    ),
    Case(
        "single-pod",
        "pod/web",
        "does not have the label kubernetes.io/arch=arm65",
        "\napiVersion: v1\nkind: Pod\nmetadata: {name: web}\nspec: {nodeSelector: {kubernetes.io/arch: arm65}, "
        "containers: [{name: c, image: 'localhost:REGISTRY/web', command: [sleep, '3600']}]}\n---",
    ),
    Case(
        "job",
        "job/once",
        "there is no Secret NS/token, but tokens",
        "\napiVersion: v1\nkind: Secret\nmetadata: {name: tokens}\nstringData: {a: b}\n---"
        "\napiVersion: batch/v1\nkind: Job\nmetadata: {name: once}\nspec: {template: {spec: {restartPolicy: Never, "
        "containers: [{name: c, image: 'localhost:REGISTRY/web', command: ['true'], "
        "envFrom: [{secretRef: {name: token}}]}]}}}\n---",
    ),
    Case(
        "stateful-set",
        "statefulset/db",
        "there is no ConfigMap NS/db-conf, but db-config",
        "\napiVersion: v1\nkind: ConfigMap\nmetadata: {name: db-config}\ndata: {a: b}\n---"
        "\napiVersion: apps/v1\nkind: StatefulSet\nmetadata: {name: db}\nspec: {serviceName: db, "
        "selector: {matchLabels: {app: db}}, template: {metadata: {labels: {app: db}}, "
        "spec: {terminationGracePeriodSeconds: 0, containers: "
        "[{name: c, image: 'localhost:REGISTRY/web', command: [sleep, '3600'], "
        "volumeMounts: [{name: conf, mountPath: /conf}]}], "
        "volumes: [{name: conf, configMap: {name: db-conf}}]}}}\n---",
    ),
    Case(
        "daemon-set",
        "daemonset/agent",
        "left for the pod's request of 900",
        "\napiVersion: apps/v1\nkind: DaemonSet\nmetadata: {name: agent}\n"
        "spec: {selector: {matchLabels: {app: agent}}, template: {metadata: {labels: {app: agent}}, "
        "spec: {terminationGracePeriodSeconds: 0, containers: [{name: c, image: 'localhost:REGISTRY/web', "
        "command: [sleep, '3600'], resources: {requests: {cpu: 900}}}]}}}\n---",
    ),
    Case(
        "cron-job",
        "cronjob/nightly",
        "it is suspended",
        "\napiVersion: batch/v1\nkind: CronJob\nmetadata: {name: nightly}\nspec: {suspend: true, "
        "schedule: '0 3 * * *', "
        "jobTemplate: {spec: {template: {spec: {restartPolicy: Never, "
        "containers: [{name: c, image: 'localhost:REGISTRY/web', command: ['true']}]}}}}}\n---",
    ),
    Case(
        "host-port",
        WEB,
        "has another pod that uses the host port 18090",
        deployment(replicas=3, container=", ports: [{containerPort: 18090, hostPort: 18090}]"),
    ),
    Case(
        "limit-range",
        WEB,
        "maximum memory usage per Container is 64Mi, but limit is 1Gi",
        "\napiVersion: v1\nkind: LimitRange\nmetadata: {name: small}\n"
        "spec: {limits: [{type: Container, max: {memory: 64Mi}}]}\n---"
        + deployment(container=", resources: {limits: {memory: 1Gi}}"),
    ),
    Case("priority-class", WEB, "there is no PriorityClass NS", deployment(pod=", priorityClassName: NS")),
    Case(
        "ingress-certificate",
        "ingress/web",
        "there is no Secret shop-tsl, but shop-tls",
        "\napiVersion: v1\nkind: Secret\nmetadata: {name: shop-tls}\ntype: kubernetes.io/tls\n"
        "stringData: {tls.crt: '', tls.key: ''}\n---"
        + deployment(container=PORT)
        + service("web", "{app: web}", "port: 80, targetPort: 8080")
        + ingress("web", 80, ", ingressClassName: nginx, tls: [{hosts: [shop.example.com], secretName: shop-tsl}]"),
    ),
    Case(
        "taint",
        WEB,
        "has the taint dedicated=db:NoSchedule",
        "",
        (
            "kubectl taint node --all dedicated=db:NoSchedule --overwrite",
            "kubectl -n NS create deployment web --image=localhost:REGISTRY/web -- sleep 3600",
        ),
    ),
    Case(
        "cordoned",
        WEB,
        "is cordoned",
        "",
        (
            "kubectl taint node --all dedicated-",
            "kubectl cordon node-0",
            "kubectl cordon node-1",
            "kubectl -n NS create deployment web --image=localhost:REGISTRY/web -- sleep 3600",
        ),
    ),
)
