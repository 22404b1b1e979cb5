"""Common mistakes in manifests, for a cluster of simulated pods with two nodes."""

from tests.tools.why.manifests import (
    ADVICE,
    COMMAND,
    CONDITIONAL,
    HEALTHY,
    UNKNOWN,
    WEB,
    autoscaler,
    budget,
    claim,
    deployment,
    ingress,
    job,
    job_spec,
    manifest,
    quota,
    service,
    simulated,
    single_pod,
    situation,
    workload,
)
from tests.tools.why.tls_secret import tls_secret

PORT = ", ports: [{containerPort: 8080}]"
CPU = ", resources: {requests: {cpu: 10m}}"
DATA = ", volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]"
APART = (
    ", affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: "
    "[{topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: web}}}]}}"
)
SERVER = (deployment(container=PORT), service(port="port: 80, targetPort: 8080"))
ALICE = "{apiGroup: rbac.authorization.k8s.io, kind: User, name: alice}"
WEBHOOK = """webhooks: [{
  name: check.example.com, clientConfig: {service: {namespace: NS, name: absent}}, failurePolicy: Fail,
  rules: [{apiGroups: [''], apiVersions: [v1], operations: [CREATE], resources: [pods]}],
  namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: NS}}, admissionReviewVersions: [v1], sideEffects: None
}]"""


def reader(resource: str, role: str = "reader", subject: str = ALICE) -> tuple[str, str]:
    """The Role `reader` for a resource of the core group, and a binding."""
    rbac = "rbac.authorization.k8s.io"
    rules = f"rules: [{{apiGroups: [''], resources: [{resource}], verbs: [get, list]}}]"
    binding = f"roleRef: {{apiGroup: {rbac}, kind: Role, name: {role}}}, subjects: [{subject}]"
    return manifest(f"{rbac}/v1/Role", "reader", rules), manifest(f"{rbac}/v1/RoleBinding", "reader", binding)


# fmt: off
MISTAKES = (
    situation("selector", "service/web", "no pod has the labels app=wbe", COMMAND, deployment(), service("{app: wbe}")),
    situation("other-selector", "service/shop", "no pod has the labels app=shop", ADVICE,
              deployment(), "until deployment/web", service("{app: shop}", name="shop"),
              "follow: with their labels as its selector", service(name="shop")),
    situation("target-port", "service/web", "port 80, which its pods do not declare", CONDITIONAL,
              deployment(container=PORT), service()),
    situation("scaled-to-0", "service/web", "is scaled to 0", COMMAND, deployment(replicas=0), service()),
    situation("node-selector", WEB, "does not have the label disk=ssd", CONDITIONAL,
              deployment(pod=", nodeSelector: {disk: ssd}")),
    situation("system", WEB, "does not have the label kubernetes.io/os=linus", COMMAND,
              deployment(pod=", nodeSelector: {kubernetes.io/os: linus}")),
    situation("anti-affinity", WEB, "has a pod that the anti-affinity excludes", CONDITIONAL,
              deployment(replicas=3, pod=APART)),
    situation("host-port", WEB, "has another pod that uses the host port 18090", CONDITIONAL,
              deployment(replicas=3, container=", ports: [{containerPort: 18090, hostPort: 18090}]")),
    situation("scheduler-name", WEB, "the scheduler volcano has not tried it", CONDITIONAL,
              deployment(pod=", schedulerName: volcano")),
    situation("scheduling-gate", "pod/web", "its scheduling gate example.com/wait", CONDITIONAL,
              single_pod("web", ", schedulingGates: [{name: example.com/wait}]")),
    situation("claim-missing", WEB, "there is no PersistentVolumeClaim NS/absent", CONDITIONAL,
              deployment(pod=DATA.replace("claimName: data", "claimName: absent"))),
    situation("storage-class", WEB, "there is no StorageClass fast", CONDITIONAL,
              claim("data", ", storageClassName: fast"), deployment(pod=DATA)),
    situation("static-volume", "pvc/data", "no volume is available", CONDITIONAL,
              claim("data", ", storageClassName: ''"), deployment(pod=DATA)),
    situation("config-map", WEB, "there is no ConfigMap NS/settings", CONDITIONAL,
              deployment(container=", envFrom: [{configMapRef: {name: settings}}]")),
    situation("config-map-volume", WEB, "there is no ConfigMap NS/web-conf, but web-config", COMMAND,
              manifest("ConfigMap", "web-config", "data: {a: b}"),
              deployment(container=", volumeMounts: [{name: conf, mountPath: /conf}]",
                         pod=", volumes: [{name: conf, configMap: {name: web-conf}}]")),
    situation("secret-key", WEB, "the Secret NS/db has no key pasword, but password", COMMAND,
              manifest("Secret", "db", "stringData: {password: x}"),
              deployment(container=", env: [{name: P, valueFrom: {secretKeyRef: {name: db, key: pasword}}}]")),
    situation("image", WEB, "the image registry.invalid/web:2 cannot be pulled", COMMAND,
              deployment(), "until deployment/web", "set image deployment/web c=registry.invalid/web:2"),
    situation("first-image", WEB, "the image registry.invalid/web:2 cannot be pulled", ADVICE,
              deployment(container=", image: 'registry.invalid/web:2'")),
    situation("runtime-error", WEB, "cannot be started: internal error", ADVICE,
              deployment(metadata=simulated(start_error="internal error"))),
    situation("quota", WEB, "the ResourceQuota NS/few is used up: pods=1 of 1", CONDITIONAL,
              *quota("pods: 1"), deployment(replicas=3)),
    situation("quota-requests", WEB, "requires resources that its pods do not specify", CONDITIONAL,
              *quota("requests.cpu: 1, limits.memory: 1Gi"), deployment()),
    situation("service-account", WEB, "there is no ServiceAccount NS/robot", COMMAND,
              deployment(pod=", serviceAccountName: robot")),
    situation("pod-security", WEB, "violate the Pod Security Standard restricted", CONDITIONAL,
              deployment(), "until deployment/web", "label namespace NS pod-security.kubernetes.io/enforce=restricted",
              "scale deployment/web --replicas=2"),
    situation("webhook", WEB, "the admission webhook check.example.com does not respond", CONDITIONAL,
              manifest("admissionregistration.k8s.io/v1/ValidatingWebhookConfiguration", "NS", WEBHOOK), deployment()),
    situation("limit-range", WEB, "maximum memory usage per Container is 64Mi, but limit is 1Gi", CONDITIONAL,
              manifest("LimitRange", "small", "spec: {limits: [{type: Container, max: {memory: 64Mi}}]}"),
              deployment(container=", resources: {limits: {memory: 1Gi}}")),
    situation("priority-class", WEB, "there is no PriorityClass NS", CONDITIONAL,
              deployment(pod=", priorityClassName: NS")),
    situation("paused", WEB, "it is paused", COMMAND, deployment(spec=", paused: true")),
    situation("budget", "pdb/web", "its minAvailable is 1, and it has 1 pod", CONDITIONAL,
              deployment(), budget("web", "minAvailable: 1")),
    situation("finalizer", "namespace/NS", "it has the finalizer example.com/hold", CONDITIONAL,
              manifest("ConfigMap", "held", "data: {}", ", finalizers: [example.com/hold]"),
              "delete namespace NS --wait=false"),
    situation("claim-in-use", "pvc/data", "the pod user uses it", CONDITIONAL,
              claim("data"), single_pod("user", DATA), "until pod/user", "delete pvc data --wait=false"),
    situation("autoscaler-target", "hpa/web", "there is no Deployment NS/webb, but web", COMMAND,
              deployment(container=CPU), autoscaler(target="webb")),
    situation("autoscaler-request", "hpa/web", "has no request for cpu", CONDITIONAL, deployment(), autoscaler()),
    situation("ingress-service", "ingress/web", "there is no Service NS/wbe, but web", COMMAND,
              *SERVER, ingress("wbe")),
    situation("ingress-port", "ingress/web", "the Service web has no port 8080, but 80", COMMAND,
              *SERVER, ingress(port=8080)),
    situation("ingress-class", "ingress/web", "there is no IngressClass minik8, but minik8s", COMMAND,
              *SERVER, ingress(more=", ingressClassName: minik8")),
    situation("ingress-certificate", "ingress/web", "there is no Secret NS/shop-tsl, but shop-tls", COMMAND,
              tls_secret("shop-tls"),
              *SERVER, ingress(more=", tls: [{hosts: [NS.example.com], secretName: shop-tsl}]")),
    situation("no-role", "--as bob list pods", "none of its roles allows it", COMMAND),
    situation("api-group", "--as alice list deployments", "lacks 'apps' in apiGroups", COMMAND, *reader("deployments")),
    situation("role-name", "--as alice list pods", "refers to the Role readers, which does not exist", COMMAND,
              *reader("pods", role="readers")),
    situation("account-namespace", "--as system:serviceaccount:NS:robot list pods",
              "names the ServiceAccount default/robot instead of NS/robot", COMMAND,
              *reader("pods", subject="{kind: ServiceAccount, name: robot, namespace: default}")),
    situation("single-pod", "pod/web", "does not have the label kubernetes.io/os=linus", COMMAND,
              single_pod("web", ", nodeSelector: {kubernetes.io/os: linus}")),
    situation("job", "job/once", "there is no Secret NS/token, but tokens", COMMAND,
              manifest("Secret", "tokens", "stringData: {a: b}"),
              job("once", container=", envFrom: [{secretRef: {name: token}}]")),
    situation("stateful-set", "statefulset/db", "there is no ConfigMap NS/db-conf, but db-config", COMMAND,
              manifest("ConfigMap", "db-config", "data: {a: b}"),
              workload("StatefulSet", "db", container=", envFrom: [{configMapRef: {name: db-conf}}]")),
    situation("on-delete", "statefulset/db", "its updateStrategy OnDelete keeps pods", CONDITIONAL,
              workload("StatefulSet", "db", ", updateStrategy: {type: OnDelete}"), "until statefulset/db",
              "set image statefulset/db c=web:2"),
    situation("partition", "statefulset/db", "the partition of its updateStrategy is 1", CONDITIONAL,
              workload("StatefulSet", "db", ", updateStrategy: {rollingUpdate: {partition: 1}}"),
              "until statefulset/db", "set image statefulset/db c=web:2"),
    situation("cron-job", "cronjob/nightly", "it is suspended", COMMAND,
              manifest("batch/v1/CronJob", "nightly",
                       f"spec: {{suspend: true, schedule: '0 3 * * *', jobTemplate: {{{job_spec()}}}}}")),
    situation("suspended-job", "job/once", "it is suspended", COMMAND, job("once", spec=", suspend: true")),
    situation("failed-job", "job/once", "container c ended with exit code 3", ADVICE,
              job("once", spec=", backoffLimit: 0", metadata=simulated(exit_code="3"))),
    situation("port-name", "service/web", "its pods have no port htpt, but http", COMMAND,
              deployment(container=", ports: [{name: http, containerPort: 8080}]"),
              service(port="port: 80, targetPort: htpt")),
    situation("account-name", WEB, "there is no ServiceAccount NS/defualt, but default", COMMAND,
              deployment(pod=", serviceAccountName: defualt")),
    situation("slow-start", WEB, "0 of 1 pods are ready", UNKNOWN,
              deployment(metadata=simulated(ready_after_seconds="3600")), "until deployment/web status.replicas=1"),
    situation("unknown-kind", "configmap/plain", "no check for this kind", UNKNOWN,
              manifest("ConfigMap", "plain", "data: {}")),
    situation("working-ingress", "ingress/web", "has an address", HEALTHY, *SERVER, ingress()),
)

OF_NODES = (
    # Each group changes or fills the nodes, and so has the cluster for itself.
    (
        situation("taint", WEB, "has the taint dedicated=db:NoSchedule", CONDITIONAL,
                  "taint node --all dedicated=db:NoSchedule --overwrite", deployment()),
    ),
    (
        situation("cordoned", WEB, "is cordoned", CONDITIONAL,
                  "taint node --all dedicated-", "cordon node-0 node-1", deployment()),
    ),
    (
        situation("request", WEB, "left for the pod's request of 900", CONDITIONAL,
                  "uncordon node-0 node-1", deployment(container=", resources: {requests: {cpu: 900}}")),
        situation("daemon-set", "daemonset/agent", "left for the pod's request of 921600Mi", ADVICE,
                  workload("DaemonSet", "agent", container=", resources: {requests: {memory: 900Gi}}")),
    ),
)
# fmt: on
