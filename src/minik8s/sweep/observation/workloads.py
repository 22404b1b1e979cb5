"""What a sweep means by a workload. Pure."""

WORKLOADS = ("Deployment", "StatefulSet", "DaemonSet")
"""The kinds that keep pods running, and replace them when their template changes."""
POD_OWNERS = (*WORKLOADS, "ReplicaSet", "Job", "CronJob")
"""All kinds from whose templates Kubernetes derives further objects."""


def resources_of(*kinds: str) -> tuple[str, ...]:
    """Return the resources of some of these kinds."""
    return tuple(f"{kind.lower()}s" for kind in kinds)
