"""Tells the pods that run until they are stopped from those that complete a task. Pure.

The restart policy usually says which is which. But some programs run a server in a Job, which gives it a time limit.
"""

from collections.abc import Sequence

from minik8s.api.documents import Document
from minik8s.api.syntax.selectors import label_selector_matches

COMPLETION = "fake.minik8s.io/completion"
"""With the value `never`, this annotation keeps a simulated pod running."""


def is_server_pod(document: Document) -> bool:
    """Whether an object is a pod that runs until it is stopped."""
    is_kept_running = (document["metadata"].get("annotations") or {}).get(COMPLETION) == "never"
    return document["kind"] == "Pod" and (document["spec"].get("restartPolicy") == "Always" or is_kept_running)


def is_task_pod(document: Document) -> bool:
    """Whether an object is a pod that runs to completion."""
    return document["kind"] == "Pod" and not is_server_pod(document)


def is_server_pod_cel(pod: str = "object") -> str:
    """Return `is_server_pod` as an expression for an admission policy."""
    annotation = f'{pod}.metadata.?annotations[?"{COMPLETION}"].orValue("")'
    return f'({pod}.spec.restartPolicy == "Always" || {annotation} == "never")'


def completed_server_containers(documents: Sequence[Document]) -> list[str]:
    """Return the first container of each pod that has completed, although a Service has no other pod to lead to.

    A headless Service does not count, as it also gives names to the pods of a task.
    """
    names = set[str]()
    for service in (each for each in documents if each["kind"] == "Service"):
        selector, namespace = service.get("spec", {}).get("selector"), service["metadata"].get("namespace")
        pods = [
            each
            for each in documents
            if selector and each["kind"] == "Pod" and each["metadata"].get("namespace") == namespace
            if label_selector_matches({"matchLabels": selector}, each["metadata"].get("labels"))
        ]
        has_ended = all(each.get("status", {}).get("phase") == "Succeeded" for each in pods)
        if pods and has_ended and service["spec"].get("clusterIP") != "None":
            names |= {each["spec"]["containers"][0]["name"] for each in pods}
    return sorted(names)
