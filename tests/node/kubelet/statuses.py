"""A pod's status, in short."""

from minik8s.node.kubelet.lifecycle.plan import PodSyncInputs
from minik8s.node.kubelet.pods.status import pod_status

NOW_S = 100.0


def status_of(pod, seen, *, final: bool = False, **facts):
    found = PodSyncInputs(now_s=NOW_S, **facts)
    return pod_status(pod, seen, found, node_ips=["10.0.0.1"], runtime_name="minik8s", is_final=final)


def words(status) -> str:
    """`PHASE: STATE[/LAST] per container`, then the conditions that are not true."""
    states = []
    for found in [*(status["initContainerStatuses"] or []), *status["containerStatuses"]]:
        ((kind, detail),) = found["state"].items()
        last = f"/{found['lastState']['terminated']['exitCode']}" if found["lastState"] else ""
        states.append(detail.get("reason", kind) + last + ("" if found["ready"] else "*"))
    false = [found["type"] for found in status["conditions"] if found["status"] == "False"]
    return f"{status['phase']}: {' '.join(states)}" + (f" not {' '.join(false)}" if false else "")
