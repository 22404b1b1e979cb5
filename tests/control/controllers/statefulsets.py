"""What a StatefulSet decides, given its pods."""

from minik8s.control.controllers.workloads.statefulset import plan_statefulset
from tests.control.controllers.factories import NOW_S, statefulset

PARALLEL = {"podManagementPolicy": "Parallel"}


def decide(pods=(), *, current="new", **spec):
    return plan_statefulset(statefulset(**spec), pods, current=current, update="new", now_s=NOW_S)


def names(pods):
    return [each.metadata.name for each in pods]
