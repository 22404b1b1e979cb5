"""Defaults that apply to pods, but not to pod templates."""

from minik8s.api.compute_resources.resource_lists import sum_container_resources
from minik8s.api.documents import Document
from minik8s.control.apiserver.rules.podannotations import drop_obsolete_annotations
from minik8s.control.apiserver.rules.podspec import default_pod_spec
from minik8s.control.apiserver.rules.resourcenames import COMPUTE, HUGE_PAGES


def default_pod(pod: Document) -> None:
    """Fills in the defaults of a pod, as kube-apiserver."""
    spec = pod.setdefault("spec", {})
    default_pod_spec(spec)
    drop_obsolete_annotations(pod["metadata"])
    spec.setdefault("enableServiceLinks", True)
    if spec["terminationGracePeriodSeconds"] < 0:
        spec["terminationGracePeriodSeconds"] = 1  # As upstream: for pods, not for templates.
    for container in (*spec.get("initContainers", ()), *spec.get("containers", ())):
        # Requests default to limits.
        if limits := container["resources"].get("limits"):
            container["resources"]["requests"] = limits | container["resources"].get("requests", {})
        if spec.get("hostNetwork"):
            for port in container.get("ports", ()):
                port["hostPort"] = port.get("hostPort") or port.get("containerPort", 0)
    if resources := spec.get("resources"):
        _default_pod_level_requests(resources, spec)


def _default_pod_level_requests(resources: Document, spec: Document) -> None:
    """Sets the default pod-level requests: the sum of the containers' requests, or else the pod-level limits."""
    requests, limits = (dict(resources.get(part, {})) for part in ("requests", "limits"))
    if not requests and not limits:
        return
    for name, amount in sum_container_resources(spec, "limits").items():
        if name.startswith(HUGE_PAGES) and name not in requests:
            limits.setdefault(name, amount)
    if not limits:
        return
    for name, amount in sum_container_resources(spec, "requests").items():
        if name in COMPUTE:
            requests.setdefault(name, amount)
    for name, amount in limits.items():
        if name in COMPUTE or name.startswith(HUGE_PAGES):
            requests.setdefault(name, amount)
    resources["limits"] = limits
    if requests:
        resources["requests"] = requests
