"""The remedies for quotas, workloads, budgets and references, for a cluster of simulated pods with two nodes."""

from tests.tools.why.broken_manifests import CPU, PORT, SERVER, reader
from tests.tools.why.manifests import (
    ADVICE,
    COMMAND,
    CONDITIONAL,
    FOLLOW,
    RUN,
    WEB,
    alternatives,
    budget,
    deployment,
    gateway,
    ingress,
    job,
    manifest,
    quota,
    route,
    service,
    simulated,
    single_pod,
    situation,
    workload,
)
from tests.tools.why.remedies_of_volumes import OTHER_NAMESPACE
from tests.tools.why.reported_situations import ENDLESS, NO_SELECTOR, OF_WEB, UPDATED, endpoint_slice

ANOTHER_POD = "until kubectl run another --image=web:1"
LESS_CPU = CPU.replace("10m", "5m")
NO_SURGE = ", strategy: {rollingUpdate: {maxSurge: 0, maxUnavailable: 1}}"
RECREATE = """patch deployment web -p '{"spec":{"strategy":{"type":"Recreate","rollingUpdate":null}}}'"""
LARGE = ", resources: {limits: {memory: 1Gi}}"
BASELINE = "label namespace NS pod-security.kubernetes.io/enforce=baseline"
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
HOSTNAME = "kubernetes.io/hostname"
NEEDS_KEY = ", env: [{name: P, valueFrom: {secretKeyRef: {name: db, key: PASSWORD}}}]"
ONE_DEVICE = "spec: {spec: {devices: {requests: [{name: a, exactly: {deviceClassName: gpu.example.com}}]}}}"
GPU_LIMIT = ", resources: {limits: {example.com/gpu: 1}}"
TWO_PORTS = ", ports: [{containerPort: 8080}, {containerPort: 9090}]"
TWO_LISTENERS = gateway(listener="protocol: HTTP}, {name: other, port: 8001, protocol: HTTP")


def limit_range(bound: str) -> str:
    return manifest("LimitRange", "small", f"spec: {{limits: [{{type: Container, {bound}}}]}}")


def near(app: str, key: str = HOSTNAME) -> str:
    """The required affinity to pods with the label app=APP."""
    term = f"{{topologyKey: {key}, labelSelector: {{matchLabels: {{app: {app}}}}}}}"
    return f", affinity: {{podAffinity: {{{REQUIRED}: [{term}]}}}}"


def spread(key: str = HOSTNAME, more: str = "") -> str:
    fields = f"maxSkew: 1, topologyKey: {key}, whenUnsatisfiable: DoNotSchedule{more}"
    return f", topologySpreadConstraints: [{{{fields}, labelSelector: {{matchLabels: {{app: web}}}}}}]"


def secret(data: str, name: str = "db", metadata: str = "") -> str:
    return manifest("Secret", name, f"stringData: {{{data}}}", metadata)


def from_secret(name: str) -> str:
    return deployment(container=f", envFrom: [{{secretRef: {{name: {name}}}}}]")


def can_list_pods(user: str) -> str:
    return f"until kubectl auth can-i list pods --as={user}"


# fmt: off
OF_QUOTAS = (
    *alternatives("quota-full", "resourcequota/few", "is used up: pods=1 of 1", ADVICE,
                  [*quota("pods: 1"), single_pod("web")],
                  ["Raise it", *quota("pods: 3"), ANOTHER_POD],
                  ["delete what uses it", "delete pod web --wait=false", ANOTHER_POD, "delete pod another --now"]),
    situation("quota-no-surge", WEB, "creates a new pod before it removes an old one", CONDITIONAL,
              *quota("pods: 1"), deployment(), *UPDATED, "follow: set maxSurge to 0, and maxUnavailable to 1",
              deployment(spec=NO_SURGE, container=", image: 'web:2'")),
    situation("quota-less", WEB, "is used up: requests.cpu=20m of 20m", CONDITIONAL,
              *quota("requests.cpu: 20m"), deployment(replicas=3, container=CPU),
              "follow: Lower requests need the strategy Recreate",
              RECREATE, deployment(replicas=3, container=LESS_CPU)),
    situation("quota-other-pods", WEB, "is used up: pods=1 of 1", CONDITIONAL,
              *quota("pods: 1"), single_pod("other"), deployment(),
              "follow: remove other pods", "delete pod other --wait=false"),
    *alternatives("limit-range", WEB, "maximum memory usage per Container is 64Mi", CONDITIONAL,
                  [limit_range("max: {memory: 64Mi}"), deployment(container=LARGE)],
                  ["Change the LimitRange", limit_range("max: {memory: 1Gi}")],
                  ["the resources of the containers", deployment(container=LARGE.replace("1Gi", "64Mi"))]),
    situation("limit-range-minimum", WEB, "minimum cpu usage per Container is 20m", CONDITIONAL,
              limit_range("min: {cpu: 20m}"), deployment(container=CPU)),
    situation("default-limit", WEB, "gives them the lower default limit 5m", CONDITIONAL,
              limit_range("default: {cpu: 5m}"), deployment(container=CPU)),
    *alternatives("baseline", WEB, "violate the Pod Security Standard baseline", ADVICE,
                  [BASELINE, deployment(pod=", hostPID: true")],
                  ["Remove what the message names", deployment()],
                  ["a namespace that allows such pods", BASELINE.replace("baseline", "privileged --overwrite")]),
)

OF_WORKLOADS = (
    # Scheduling
    situation("node-affinity", WEB, "does not match the pod's required node affinity", CONDITIONAL,
              deployment(pod=f", affinity: {{nodeAffinity: {{{REQUIRED}: {{nodeSelectorTerms: "
                             "[{matchExpressions: [{key: pool, operator: Exists}]}]}}}")),
    situation("label-key", WEB, "but nodes have kubernetes.io/os=linux", CONDITIONAL,
              deployment(pod=", nodeSelector: {kubernetes.io/oss: linux}")),
    situation("label-value", WEB, "does not have the label kubernetes.io/os=windows", CONDITIONAL,
              deployment(pod=", nodeSelector: {kubernetes.io/os: windows}")),
    situation("no-gpu", WEB, "no node offers this resource", CONDITIONAL,
              deployment(container=", resources: {requests: {example.com/gpu: 1}, limits: {example.com/gpu: 1}}")),
    situation("gpu-limit", WEB, "no node offers this resource", CONDITIONAL, deployment(container=GPU_LIMIT)),
    situation("gpu-of-init", WEB, "no node offers this resource", CONDITIONAL,
              deployment(pod=f", initContainers: [{{name: first, image: 'web:1'{GPU_LIMIT}}}]")),
    situation("host-network", WEB, "with hostNetwork, each containerPort is a host port", CONDITIONAL,
              deployment(replicas=3, pod=", hostNetwork: true", container=", ports: [{containerPort: 18092}]")),
    situation("no-neighbour", WEB, "has no pod that the pod's required pod affinity selects", CONDITIONAL,
              deployment(pod=near("absent"))),
    situation("far-neighbour", WEB, "such pods are in the namespace NS-other", CONDITIONAL,
              OTHER_NAMESPACE, deployment("NS").replace("{name: NS}", "{name: far, namespace: NS-other}"),
              "until kubectl -n NS-other wait deployment/far --for=condition=Available --timeout=0s",
              deployment(pod=near("NS"))),
    situation("topology-key", WEB, f"nodes have {HOSTNAME}", CONDITIONAL, deployment(pod=spread("hostname"))),
    situation("uneven-spread", WEB, "minDomains 3", CONDITIONAL,
              deployment(replicas=3, pod=spread(more=", minDomains: 3"))),
    situation("node-name", WEB, "there is no node ndoe-0, but node-0", CONDITIONAL,
              deployment(pod=", nodeName: ndoe-0")),
    situation("daemon-set-label", "daemonset/agent", "no node matches its nodeSelector", ADVICE,
              workload("DaemonSet", "agent", pod=", nodeSelector: {agents: wanted}"),
              "follow: Label a node", "label node node-0 agents=wanted"),
    situation("device-template", WEB, "the ResourceClaimTemplate gpu does not exist", ADVICE,
              deployment(pod=", resourceClaims: [{name: gpu, resourceClaimTemplateName: gpu}]"), "follow: Create it",
              manifest("resource.k8s.io/v1/ResourceClaimTemplate", "gpu", ONE_DEVICE)),
    # Jobs and budgets
    situation("parallelism", "job/once", "its parallelism is 0", ADVICE,
              job("once", spec=", parallelism: 0, completions: 1"),
              "follow: Raise its parallelism", job("once", spec=", parallelism: 1, completions: 1")),
    situation("second-replica", "pdb/web", "it has 1 pod", CONDITIONAL,
              deployment(), budget("web", "minAvailable: 1"), "follow: run a second replica", deployment(replicas=2)),
    situation("third-replica", "pdb/web", "it has 2 pods", CONDITIONAL,
              deployment(replicas=2), budget("web", "minAvailable: 2"),
              "follow: run one more replica", deployment(replicas=3)),
    situation("none-unavailable", "pdb/web", "its maxUnavailable is 0", CONDITIONAL,
              deployment(), budget("web", "maxUnavailable: 0")),
    situation("budget-selector", "pdb/web", "protects nothing", COMMAND,
              deployment(), budget("web", "maxUnavailable: 1").replace("app: web", "app: wbe")),
    situation("narrow-budget", "pdb/one", "also belongs to the PodDisruptionBudget two", CONDITIONAL,
              deployment(), deployment("worker"), budget("one", "maxUnavailable: 1"),
              budget("two", "maxUnavailable: 1").replace("{matchLabels: {app: web}}", "{}"),
              "follow: narrow the selector", budget("two", "maxUnavailable: 1").replace("app: web", "app: worker")),
    situation("budget-of-scalable", "pdb/web", "does not implement the scale subresource", ADVICE,
              deployment(), job("work", metadata=OF_WEB + ENDLESS), budget("web", "maxUnavailable: 1"),
              "follow: Select only pods of workloads that can be scaled",
              budget("web", "maxUnavailable: 1").replace(
                  "{app: web}", "{app: web}, matchExpressions: [{key: job-name, operator: DoesNotExist}]")),
    situation("pod-deadline", "pod/web", "has failed (DeadlineExceeded)", CONDITIONAL,
              single_pod("web", ", activeDeadlineSeconds: 1", metadata=simulated(completion="never")),
              FOLLOW, RUN, single_pod("web")),
)

OF_REFERENCES = (
    *alternatives("no-key", WEB, "the Secret NS/db has no key PASSWORD", ADVICE,
                  [secret("a: b, c: d"), deployment(container=NEEDS_KEY)],
                  ["Add the key", secret("a: b, c: d, PASSWORD: e")],
                  ["name one that it has", deployment(container=NEEDS_KEY.replace("PASSWORD", "a"))]),
    situation("key-in-file", WEB, "PASSWORD is a line in the value of", ADVICE,
              secret("a: b, env: PASSWORD=Kx7-q2Lm9"), deployment(container=NEEDS_KEY),
              "follow: with --from-env-file", "again " + secret("PASSWORD: Kx7-q2Lm9")),
    *alternatives("other-kind", WEB, "there is no Secret NS/tuning", ADVICE,
                  [manifest("ConfigMap", "tuning", "data: {a: b}"), from_secret("tuning")],
                  ["Refer to it as a ConfigMap", from_secret("tuning").replace("secretRef", "configMapRef")],
                  ["create the Secret", secret("a: b", "tuning")]),
    situation("secret-elsewhere", WEB, "there is no Secret NS/licence", ADVICE,
              OTHER_NAMESPACE, secret("a: b", "licence", ", namespace: NS-other"), from_secret("licence"),
              "follow: Create it there", secret("a: b", "licence")),
    *alternatives("binding-role", "rolebinding/reader", "there is no Role NS/viewer", ADVICE,
                  reader("pods", role="viewer"),
                  ["Create the Role", "create role viewer --verb=list --resource=pods", can_list_pods("alice")],
                  ["again with the right name", "again " + reader("pods")[1], can_list_pods("alice")]),
    # Services and routes
    situation("service-selector", "service/web", "it has no selector", CONDITIONAL,
              deployment(), manifest("Service", "web", "spec: {ports: [{port: 80}]}")),
    situation("service-own-selector", "service/db", "it has no selector", ADVICE,
              deployment(), NO_SELECTOR,
              "follow: Give it a selector", service(name="db", port="name: sql, port: 5432")),
    situation("slice-label", "service/db", "lacks the label kubernetes.io/service-name=db", ADVICE,
              NO_SELECTOR, endpoint_slice().replace("service-name: db", "service-name: sql"),
              "follow: Endpoints need the name", endpoint_slice()),
    situation("only-port", "service/web", "its pods have no port metrics", CONDITIONAL,
              deployment(container=PORT), service(port="port: 80, targetPort: metrics")),
    *alternatives("unnamed-ports", "service/web", "its pods have no port http", ADVICE,
                  [deployment(container=TWO_PORTS), service(port="port: 80, targetPort: http")],
                  ["Give a port of the pods this name",
                   deployment(container=TWO_PORTS.replace("80}", "80, name: http}"))],
                  ["use its number", service(port="port: 80, targetPort: 8080")]),
    situation("backend-ports", "ingress/web", "the Service web has no port 70", ADVICE,
              deployment(), service(port="name: a, port: 80}, {name: b, port: 81"), ingress(port=70),
              "follow: Name one of its ports", ingress()),
    situation("route-without-parent", "httproute/web", "it has no parentRefs", ADVICE,
              *SERVER, gateway(), route().replace("parentRefs: [{name: front}], ", ""),
              "follow: Name a Gateway in parentRefs", route()),
    situation("route-listener", "httproute/web", "has no listener mian", CONDITIONAL,
              *SERVER, gateway(), route("name: front, sectionName: mian")),
    situation("route-listeners", "httproute/web", "has no listener https", ADVICE,
              *SERVER, TWO_LISTENERS, route("name: front, sectionName: https"),
              "follow: Name one of its listeners", route("name: front, sectionName: main")),
    *alternatives("route-host", "httproute/web", "listens for a.example, but its hostnames are b.example", ADVICE,
                  [*SERVER, gateway(listener="protocol: HTTP, hostname: a.example"),
                   route().replace("rules:", "hostnames: [b.example], rules:")],
                  ["the hostnames of the route", route().replace("rules:", "hostnames: [a.example], rules:")],
                  ["the hostname of the listener", gateway(listener="protocol: HTTP, hostname: b.example")]),
)
# fmt: on
