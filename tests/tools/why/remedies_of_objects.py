"""The remedies for deletions, refused pods, permissions and Jobs, for a cluster of simulated pods with two nodes."""

from tests.tools.why.broken_manifests import CPU, DATA, SERVER
from tests.tools.why.manifests import (
    ADVICE,
    COMMAND,
    CONDITIONAL,
    FOLLOW,
    RUN,
    RUN_NEXT,
    WEB,
    alternatives,
    autoscaler,
    budget,
    claim,
    deployment,
    gateway,
    job,
    job_spec,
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
from tests.tools.why.remedies_of_workloads import limit_range, spread
from tests.tools.why.reported_situations import ALL_ROUTES, ENDLESS, GRANT, MESH

ADMISSION = "admissionregistration.k8s.io/v1"
OF_THIS_NAMESPACE = "namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: NS}}"
HELD = manifest("ConfigMap", "held", "data: {}")
HAS_COMPLETED_JOB = "until Z in kubectl get cronjob often -o jsonpath={.status.lastSuccessfulTime}"
OF_STATEFUL_SET = autoscaler().replace("kind: Deployment", "kind: StatefulSet")
ABSENT_SERVER = """spec: {group: absent.example.com, version: v1, groupPriorityMinimum: 100, versionPriority: 1,
  insecureSkipTLSVerify: true, service: {namespace: default, name: absent}}"""
OTHER_GATEWAY = gateway().replace("{name: front}", "{name: NS-front, namespace: NS-other}")


def admission_policy(operation: str, resource: str, expression: str) -> tuple[str, str]:
    """A policy for the namespace of the situation, and its binding."""
    rules = f"[{{apiGroups: [''], apiVersions: [v1], operations: [{operation}], resources: [{resource}]}}]"
    constraints = f"matchConstraints: {{{OF_THIS_NAMESPACE}, resourceRules: {rules}}}"
    spec = f'spec: {{{constraints}, validations: [{{expression: "{expression}"}}]}}'
    binding = "spec: {policyName: NS, validationActions: [Deny]}"
    kind = f"{ADMISSION}/ValidatingAdmissionPolicy"
    return manifest(kind, "NS", spec), manifest(f"{kind}Binding", "NS", binding)


def cron_job(spec: str = "", **fields: str) -> str:
    template = f"jobTemplate: {{{job_spec(**fields)}}}"
    return manifest("batch/v1/CronJob", "often", f"spec: {{schedule: '@every 2s', {template}{spec}}}")


def forbidding(job_fields: str = "", metadata: str = "") -> str:
    """A CronJob that starts no Job while one runs."""
    text = cron_job(", concurrencyPolicy: Forbid", metadata=metadata)
    return text.replace("jobTemplate: {spec: {", f"jobTemplate: {{spec: {{{job_fields}")


def elsewhere(name: str) -> str:
    """A Service in the namespace NS-other."""
    return service(name=f"{name}, namespace: NS-other")


FAR_SERVER = (OTHER_NAMESPACE, deployment().replace("{name: web}", "{name: web, namespace: NS-other}"))

# fmt: off
OF_OBJECTS = (
    # Deletions
    situation("foreground", WEB, "it waits for the objects that it owns", CONDITIONAL,
              deployment(metadata=", finalizers: [example.com/hold]"), "until deployment/web",
              "delete deployment web --cascade=foreground --wait=false"),
    situation("deleted-without-node", "pod/web", "its node absent no longer exists", CONDITIONAL,
              single_pod("web", ", nodeName: absent"), "delete pod web --grace-period=30 --wait=false"),
    situation("without-node", "pod/web", "there is no node absent", CONDITIONAL,
              single_pod("web", ", nodeName: absent"), FOLLOW, RUN, single_pod("web")),
    situation("refused-deletion", "namespace/NS", "denied request", ADVICE,
              HELD, *admission_policy("DELETE", "configmaps", "oldObject.metadata.name != 'held'"),
              "until not kubectl delete configmap held --dry-run=server", "delete namespace NS --wait=false",
              "follow: Remove what refuses the deletion", "delete validatingadmissionpolicybinding NS"),
    # Refused pods
    situation("admission-policy", WEB, "denied request", ADVICE,
              *admission_policy("CREATE", "pods", "'team' in object.metadata.labels"),
              "until not kubectl run trial --image=web:1 --dry-run=server", deployment(),
              "follow: Change what the message names",
              deployment().replace("labels: {app: web}", "labels: {app: web, team: shop}")),
    situation("limit-and-request", WEB, "maximum memory usage per Container is 64Mi", CONDITIONAL,
              limit_range("max: {memory: 64Mi}"),
              deployment(container=", resources: {requests: {memory: 512Mi}, limits: {memory: 1Gi}}")),
    situation("only-request", WEB, "no node offers this resource", CONDITIONAL,
              deployment(container=", resources: {requests: {kubernetes.io/gpu: 1}}")),
    # Users who may not read everything
    situation("unread-account", WEB, 'serviceaccount "robot" not found', ADVICE,
              "forbid serviceaccounts/robot", deployment(pod=", serviceAccountName: robot"),
              "follow: Create what the message names", "create serviceaccount robot"),
    situation("unread-limit-range", WEB, "must be less than or equal to cpu limit", ADVICE,
              "forbid limitranges", limit_range("default: {cpu: 5m}"), deployment(container=CPU),
              "follow: Give its containers a limit", deployment(container=CPU.replace("requests", "limits"))),
    situation("unread-pod", "hpa/web", "of the pod web-0 has no request", ADVICE,
              "forbid pods/web-0", workload("StatefulSet", "web"), OF_STATEFUL_SET,
              "follow: Give each container a request", workload("StatefulSet", "web", container=CPU)),
    # Permissions
    situation("cluster-role", "--as carol list nodes", "none of its roles allows it", COMMAND),
    situation("no-account", "--as system:serviceaccount:NS:robots list secrets", "but robot", ADVICE,
              "create serviceaccount robot",
              "follow: create the ServiceAccount. Then ask again", "create serviceaccount robots", RUN_NEXT),
    situation("account-name", "--as system:serviceaccount:NS:robots list secrets", "but robot", ADVICE,
              "create serviceaccount robot", "follow: Correct the name",
              "do ask_about --as system:serviceaccount:NS:robot list secrets", RUN_NEXT),
    # References
    situation("related-name", WEB, "but shop-settings", CONDITIONAL,
              manifest("ConfigMap", "shop-settings", "data: {a: b}"),
              deployment(container=", envFrom: [{configMapRef: {name: settings}}]")),
    situation("target-of-other-kind", "hpa/web", "but a StatefulSet of this name", CONDITIONAL,
              workload("StatefulSet", "web", container=CPU), autoscaler()),
    situation("stateful-target", "hpa/web", "a DaemonSet has no number of replicas", ADVICE,
              workload("DaemonSet", "web", container=CPU), autoscaler().replace("Deployment", "DaemonSet"),
              "follow: or a StatefulSet", "delete daemonset web --wait=false",
              workload("StatefulSet", "web", container=CPU), OF_STATEFUL_SET),
    situation("several-namespaces", "httproute/web", "one of this name is in the namespace", ADVICE,
              *SERVER, OTHER_NAMESPACE, elsewhere("web"), gateway(), route(backend="name: web, namespace: absent"),
              "follow: Correct the namespace", route(backend="name: web, namespace: NS")),
    situation("own-namespace", "httproute/web", "one of this name is in the namespace NS", CONDITIONAL,
              deployment(), service(name="NS"), gateway(), route(backend="name: NS, namespace: absent")),
    situation("foreign-backend", "httproute/web", "one of this name is in the namespace NS-other", CONDITIONAL,
              *FAR_SERVER, elsewhere("NS"), gateway(), route(backend="name: NS"),
              "follow: must also permit the reference with a ReferenceGrant", RUN,
              manifest("gateway.networking.k8s.io/v1beta1/ReferenceGrant", "NS", GRANT, ", namespace: NS-other")),
    situation("foreign-gateway", "httproute/web", "one of this name is in the namespace NS-other", CONDITIONAL,
              *SERVER, OTHER_NAMESPACE, OTHER_GATEWAY, route("name: NS-front"),
              "follow: must also admit the namespace of the route in allowedRoutes", RUN,
              f"-n NS-other patch gateway NS-front --type=json -p '{ALL_ROUTES}'"),
    situation("other-budget", "pdb/cart", "protects nothing", ADVICE,
              deployment(), "until deployment/web", budget("cart", "maxUnavailable: 1").replace("app: web", "a: b"),
              "follow: Correct its selector", budget("cart", "maxUnavailable: 1")),
    # Images and volumes
    situation("never-pulled", WEB, "imagePullPolicy Never forbids pulling it", CONDITIONAL,
              deployment(container=", image: 'NS:1', imagePullPolicy: Never")),
    situation("refused-claim", WEB, "directories support only volumeMode Filesystem", ADVICE,
              claim("data", ", volumeMode: Block"),
              deployment(pod=DATA, container=", volumeMounts: [], volumeDevices: [{name: data, devicePath: /dev/a}]"),
              "follow: you have to create it again",
              "again " + claim("data"), "again " + deployment(pod=DATA)),
    # Programs that end
    situation("task", WEB, "its program ends with exit code 0", ADVICE,
              deployment(metadata=simulated(exit_code="0")), "follow: use a Job for a task",
              "delete deployment web --wait=false", job("once", metadata=simulated(exit_code="0")), "until job/once"),
    situation("replaced-revision", WEB, "ended with exit code 1", CONDITIONAL,
              deployment(spec=", strategy: {type: Recreate}"), "until deployment/web",
              deployment(spec=", strategy: {type: Recreate}", metadata=simulated(exit_code="1"))),
    situation("crashing-revision", WEB, "ended with exit code 1", COMMAND,
              deployment(), "until deployment/web", deployment(metadata=simulated(exit_code="1"))),
    situation("job-logs", "job/once", "its pods were deleted with their logs", ADVICE,
              job("once", spec=", backoffLimit: 1", metadata=simulated(exit_code="1"), restart="OnFailure"),
              "follow: With the restartPolicy Never, it keeps them",
              "again " + job("once", spec=", backoffLimit: 0", metadata=simulated(exit_code="1")),
              "until kubectl wait job/once --for=condition=Failed --timeout=0s", "logs job/once",
              "again " + job("once")),
    # CronJobs
    situation("short-deadline", "cronjob/often", "its startingDeadlineSeconds are only 0", CONDITIONAL,
              cron_job(", startingDeadlineSeconds: 0"), FOLLOW, RUN, HAS_COMPLETED_JOB),
    situation("proxy-of-cron-job", "cronjob/often", "but proxy is still running", CONDITIONAL,
              manifest("batch/v1/CronJob", "often",
                       f"spec: {{schedule: '@every 2s', concurrencyPolicy: Forbid, jobTemplate: {{{MESH}}}}}"),
              FOLLOW, RUN, HAS_COMPLETED_JOB),
    situation("refused-jobs", "cronjob/often", "exceeded quota", ADVICE,
              *quota("count/jobs.batch: 0"), cron_job(),
              "follow: Change what the message names", *quota("count/jobs.batch: 99"), HAS_COMPLETED_JOB),
    *alternatives("long-job", "cronjob/often", "its concurrencyPolicy is Forbid", ADVICE,
                  [forbidding(metadata=ENDLESS)],
                  ["or delete it", forbidding(), "delete jobs --all --wait=false", HAS_COMPLETED_JOB],
                  ["in the jobTemplate ends later Jobs", forbidding("activeDeadlineSeconds: 2, ", ENDLESS),
                   "delete jobs --all --wait=false", "until DeadlineExceeded in kubectl get jobs -o json",
                   forbidding(), HAS_COMPLETED_JOB]),
)

OF_WHOLE_CLUSTER = (
    # Each one has the cluster for itself.
    situation("spread-tainted", WEB, "which also count the tainted node", CONDITIONAL,
              "taint node node-0 dedicated=db:NoSchedule", deployment(replicas=2, pod=spread()),
              FOLLOW, RUN, "until deployment/web", "taint node node-0 dedicated-"),
    situation("cordon-and-label", WEB, "is cordoned and does not have the label", CONDITIONAL,
              "cordon node-0 node-1", deployment(pod=", nodeSelector: {kubernetes.io/os: linus}")),
    situation("absent-api", "namespace/NS", "the server of the APIService v1.absent.example.com", CONDITIONAL,
              manifest("apiregistration.k8s.io/v1/APIService", "v1.absent.example.com", ABSENT_SERVER),
              "until kubectl wait apiservice/v1.absent.example.com --for=condition=Available=False --timeout=0s",
              "delete namespace NS --wait=false"),
)
# fmt: on
