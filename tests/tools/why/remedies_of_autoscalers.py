"""The remedies for autoscalers, for a cluster of simulated pods.

A simulated pod uses the same amount of memory however many replicas share the load. An autoscaler that has added
a pod would therefore go on to its maximum, so a situation ends the load with CALM.
"""

import shlex

from tests.tools.why.manifests import (
    ADVICE,
    COMMAND,
    CONDITIONAL,
    FOLLOW,
    RUN,
    WEB,
    alternatives,
    deployment,
    manifest,
    simulated,
    situation,
    workload,
)

HPA = "hpa/web"
REQUEST = ", resources: {requests: {memory: 64Mi}}"
HALF = "type: Utilization, averageUtilization: 50"
ALL = "type: Utilization, averageUtilization: 100"
AT_ONCE = "scaleDown: {stabilizationWindowSeconds: 0}"


def scaler(target: str = HALF, bounds: str = "maxReplicas: 2", behavior: str = AT_ONCE) -> str:
    """The autoscaler `web` for the memory of the Deployment `web`."""
    reference = "scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}"
    metrics = f"metrics: [{{type: Resource, resource: {{name: memory, target: {{{target}}}}}}}]"
    spec = f"spec: {{{bounds}, {reference}, {metrics}, behavior: {{{behavior}}}}}"
    return manifest("autoscaling/v2/HorizontalPodAutoscaler", "web", spec)


def scalable(container: str = REQUEST, memory: str = "4Mi") -> str:
    """The Deployment `web`, whose manifest leaves the replicas to the autoscaler."""
    return workload("Deployment", "web", container=container, metadata=simulated(memory=memory))


def replicas(count: int) -> str:
    return f"until deployment/web spec.replicas={count}"


def from_file(verb: str, text: str) -> str:
    """A step that gives a manifest to kubectl."""
    document = f"---\n{text}"
    return f"printf %s {shlex.quote(document)} | kubectl -n NS {verb} -f -"


BUSY = scalable(memory="64Mi")
AT_LIMIT = scalable(", resources: {limits: {memory: 64Mi}}", "64Mi")
CALM = scaler("type: AverageValue, averageValue: 1Gi", "maxReplicas: 9")
CANARY = scalable().replace("{name: web}", "{name: canary}").replace("{app: web}", "{app: web, track: canary}")
OF_CONTAINER = scaler().replace("Resource, resource: {", "ContainerResource, containerResource: {container: app, ")

# fmt: off
OF_AUTOSCALERS = (
    situation("most-replicas", HPA, "has reached its maxReplicas of 2", CONDITIONAL,
              BUSY, scaler(), FOLLOW, RUN, replicas(4), CALM),
    situation("scaling-disabled", HPA, "is scaled to 0", COMMAND,
              deployment(replicas=0, container=REQUEST), scaler()),
    *alternatives("equal-bounds", HPA, "its minReplicas and maxReplicas are both 2", ADVICE,
                  [scalable(), scaler(bounds="minReplicas: 2, maxReplicas: 2"), replicas(2)],
                  ["Raise maxReplicas", scaler(bounds="minReplicas: 2, maxReplicas: 3"), BUSY, replicas(3), CALM],
                  ["lower minReplicas", scaler(), replicas(1)]),
    situation("memory-unit", HPA, "less than a mebibyte", ADVICE,
              scalable(), scaler("type: AverageValue, averageValue: 64"), replicas(2),
              "follow: Write the unit Mi", scaler("type: AverageValue, averageValue: 64Mi"), replicas(1)),
    *alternatives("target-at-limit", HPA, "is not below the pods' limit", ADVICE,
                  [AT_LIMIT, scaler(ALL)],
                  ["Lower the target", scaler(), replicas(2), CALM],
                  ["set a request and a higher limit",
                   scalable(", resources: {requests: {memory: 64Mi}, limits: {memory: 128Mi}}", "128Mi"),
                   replicas(2), CALM]),
    situation("select-policy", HPA, "it never scales up", ADVICE,
              BUSY, scaler(behavior="scaleUp: {selectPolicy: Disabled}"),
              "follow: Remove the selectPolicy", scaler(), replicas(2), CALM),
    situation("shared-labels", HPA, "it also counts the metrics of Deployment NS/canary", ADVICE,
              scalable(), CANARY, scaler(),
              "follow: Create the Deployment again, with a label in its selector",
              "again " + scalable().replace("{app: web}", "{app: web, track: stable}")),
    situation("target-kind", HPA, "there is no kind deployment, but Deployment", COMMAND,
              scalable(), scaler().replace("kind: Deployment", "kind: deployment")),
    situation("target-version", HPA, "has the apiVersion extensions/v1beta1", COMMAND,
              scalable(), scaler().replace("apps/v1", "extensions/v1beta1")),
    situation("target-container", HPA, "its metric is for the container app", CONDITIONAL, scalable(), OF_CONTAINER),
    situation("target-containers", HPA, "its metric is for the container app", ADVICE,
              scalable(f", image: web{REQUEST}}}, {{name: proxy, image: proxy"), OF_CONTAINER,
              "follow: Name one of its containers", OF_CONTAINER.replace("container: app", "container: c")),
    situation("target-daemon-set", HPA, "a DaemonSet has no number of replicas", ADVICE,
              workload("DaemonSet", "web", container=REQUEST), scaler().replace("Deployment", "DaemonSet"),
              "follow: Use a Deployment", "delete daemonset web --wait=false", scalable(), scaler()),
    situation("applied-replicas", WEB, "and not the 2 of its manifest", ADVICE,
              from_file("apply", deployment(replicas=2, container=REQUEST)),
              scaler(bounds="minReplicas: 3, maxReplicas: 4"), replicas(3),
              "follow: Then run `kubectl apply set-last-applied -f FILE`",
              "delete hpa web --wait=false",  # It would hide a change of the replicas.
              from_file("apply set-last-applied", scalable()), from_file("apply", scalable()), replicas(3)),
)
# fmt: on
