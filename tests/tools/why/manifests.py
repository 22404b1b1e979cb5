"""A situation in which someone asks `minik8s why`, and short forms of the manifests that lead to it."""

import json
from collections.abc import Iterator, Sequence
from typing import NamedTuple

COMMAND, CONDITIONAL, ADVICE, HEALTHY, UNKNOWN = "command", "conditional command", "advice", "healthy", "unknown"
FOLLOW = "follow: "
RUN = "run the command"
RUN_NEXT = "ask again, and run the command"
WEB = "deployment/web"


class Situation(NamedTuple):
    """Objects in a namespace of their own, a question about one of them, and the right answer.

    In all texts, NS stands for the namespace. A step is a manifest in YAML's flow style, the arguments of kubectl,
    `printf %s TEXT | kubectl ARGUMENTS`,
    `until KIND/NAME` (it works), `until KIND/NAME FIELD.FIELD=VALUE`, `until GET PATH STATUS` (at the Ingress `web`),
    `until kubectl ARGUMENTS` (it succeeds), `until not kubectl ARGUMENTS`, `until WORD in kubectl ARGUMENTS`,
    `again MANIFEST` (it replaces the object), `forbid RESOURCE[/NAME]` (to the user who asks),
    or `do ACTION ARGUMENTS` (see `Run.do`).

    The step `follow: TEXT` waits for the answer, whose advice must contain the text. The steps after it make the change
    that this advice names, and then the object must work. Among them, RUN stands for the command of the answer.
    """

    name: str
    question: str
    cause: str  # a part of the first line
    second_line: str  # COMMAND, CONDITIONAL, ADVICE, HEALTHY or UNKNOWN
    steps: tuple[str, ...]


def situation(name: str, question: str, cause: str, second_line: str, *steps: str) -> Situation:
    return Situation(name, question, cause, second_line, steps)


def alternatives(
    name: str, question: str, cause: str, second_line: str, steps: Sequence[str], *remedies: Sequence[str]
) -> Iterator[Situation]:
    """Yields a situation for each remedy of one answer. A remedy is a part of the advice, and then its steps."""
    for number, (advice, *changes) in enumerate(remedies, 1):
        yield situation(f"{name}-{number}", question, cause, second_line, *steps, FOLLOW + advice, *changes)


def manifest(kind: str, name: str, fields: str, metadata: str = "") -> str:
    """An object. `kind` is `Pod` or `apps/v1/Deployment`."""
    api_version, _, kind = kind.rpartition("/")
    return f"{{apiVersion: {api_version or 'v1'}, kind: {kind}, metadata: {{name: {name}{metadata}}}, {fields}}}"


def simulated(**settings: str) -> str:
    """The annotations that make a simulated pod fail: `simulated(exit_code="1")`."""
    annotations = {f"fake.minik8s.io/{name.replace('_', '-')}": value for name, value in settings.items()}
    return f", annotations: {json.dumps(annotations)}"


def pod_spec(pod: str = "", container: str = "") -> str:
    """The spec of a pod with the container `c`. The arguments are further fields, each after a comma."""
    if "volumes: [{name: data" in pod and "volumeMounts" not in container:
        container += ", volumeMounts: [{name: data, mountPath: /data}]"
    image = "" if "image:" in container else ", image: 'web:1'"
    return f"spec: {{terminationGracePeriodSeconds: 0, containers: [{{name: c{image}{container}}}]{pod}}}"


def single_pod(name: str, pod: str = "", container: str = "", metadata: str = "") -> str:
    return manifest("Pod", name, pod_spec(pod, container), metadata)


def workload(kind: str, name: str, spec: str = "", pod: str = "", container: str = "", metadata: str = "") -> str:
    """A Deployment, StatefulSet or DaemonSet whose pods have the label app=NAME."""
    labels = f"{{app: {name[:20]}}}"
    template = f"{{metadata: {{labels: {labels}{metadata}}}, {pod_spec(pod, container)}}}"
    return manifest(
        f"apps/v1/{kind}", name, f"spec: {{selector: {{matchLabels: {labels}}}, template: {template}{spec}}}"
    )


def deployment(name: str = "web", *, replicas: int = 1, spec: str = "", **template: str) -> str:
    return workload("Deployment", name, f", replicas: {replicas}{spec}", **template)


def job_spec(spec: str = "", container: str = "", metadata: str = "", restart: str = "Never") -> str:
    pod = pod_spec(f", restartPolicy: {restart}", container)
    return f"spec: {{template: {{metadata: {{{metadata.removeprefix(', ')}}}, {pod}}}{spec}}}"


def job(name: str, **fields: str) -> str:
    return manifest("batch/v1/Job", name, job_spec(**fields))


def claim(name: str, more: str = "", mode: str = "ReadWriteOnce", size: str = "1Gi") -> str:
    spec = f"spec: {{accessModes: [{mode}], resources: {{requests: {{storage: {size}}}}}{more}}}"
    return manifest("PersistentVolumeClaim", name, spec)


def volume(more: str = "", mode: str = "ReadWriteOnce") -> str:
    """The PersistentVolume NS of the class NS, which is only a name."""
    spec = f"storageClassName: NS, capacity: {{storage: 1Gi}}, accessModes: [{mode}], hostPath: {{path: /tmp}}{more}"
    return manifest("PersistentVolume", "NS", f"spec: {{{spec}}}")


def service(selector: str = "{app: web}", port: str = "port: 80", more: str = "", name: str = "web") -> str:
    return manifest("Service", name, f"spec: {{selector: {selector}, ports: [{{{port}}}]{more}}}")


def ingress(backend: str = "web", port: int = 80, more: str = "", name: str = "web") -> str:
    """An Ingress with one path of the host NS.example.com."""
    path = f"{{path: /, pathType: Prefix, backend: {{service: {{name: {backend}, port: {{number: {port}}}}}}}}}"
    spec = f"spec: {{rules: [{{host: NS.example.com, http: {{paths: [{path}]}}}}]{more}}}"
    return manifest("networking.k8s.io/v1/Ingress", name, spec)


def policy(name: str, spec: str) -> str:
    return manifest("networking.k8s.io/v1/NetworkPolicy", name, f"spec: {{{spec}}}")


def budget(name: str, bound: str) -> str:
    return manifest(
        "policy/v1/PodDisruptionBudget", name, f"spec: {{{bound}, selector: {{matchLabels: {{app: web}}}}}}"
    )


def autoscaler(name: str = "web", target: str = "web") -> str:
    spec = f"spec: {{maxReplicas: 3, scaleTargetRef: {{apiVersion: apps/v1, kind: Deployment, name: {target}}}}}"
    return manifest("autoscaling/v2/HorizontalPodAutoscaler", name, spec)


def gateway(class_name: str = "minik8s", listener: str = "protocol: HTTP") -> str:
    spec = f"spec: {{gatewayClassName: {class_name}, listeners: [{{name: main, port: 8000, {listener}}}]}}"
    return manifest("gateway.networking.k8s.io/v1/Gateway", "front", spec)


def route(parent: str = "name: front", backend: str = "name: web") -> str:
    spec = f"spec: {{parentRefs: [{{{parent}}}], rules: [{{backendRefs: [{{{backend}, port: 80}}]}}]}}"
    return manifest("gateway.networking.k8s.io/v1/HTTPRoute", "web", spec)


def quota(hard: str) -> tuple[str, str]:
    """The quota `few`, which admits all pods until it has a status."""
    return manifest("ResourceQuota", "few", f"spec: {{hard: {{{hard}}}}}"), "until resourcequota/few"
