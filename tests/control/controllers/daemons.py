"""What a DaemonSet decides, given nodes and pods."""

from minik8s.control.controllers.workloads.daemonset import plan_daemonset
from minik8s.control.controllers.workloads.revision_history import HASH
from tests.control.controllers.factories import NOW_S, daemonset, node, pod


def daemon(name, on, *, revision="new", ready=True, **fields):
    return pod(name, owner="ds", node=on, ready=ready, labels={"app": "web", HASH: revision}, **fields)


def decide(nodes, pods=(), *, resting=None, **spec):
    return plan_daemonset(daemonset(**spec), nodes, pods, revision="new", resting=resting, now_s=NOW_S)


def names(pods):
    return sorted(one.metadata.name for one in pods)


def nodes(count):
    return [node(f"n{number}") for number in range(count)]
