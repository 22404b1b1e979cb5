"""Small worlds. Each has a few kinds that act on each other, and only the components that they need."""

from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

import yaml

from tests.sim.cluster import samples
from tests.sim.cluster.samples import Sample

_SNAPSHOT_DEFINITIONS = {
    document["metadata"]["name"]: document
    for document in yaml.safe_load_all((Path(__file__).parents[3] / "docs/examples/snapshots.yaml").read_text())
}
_SNAPSHOT_DEFINITION = Sample(
    samples.DEFINITION.kind, list(_SNAPSHOT_DEFINITIONS), lambda rng, name: _SNAPSHOT_DEFINITIONS[name]
)
_NODE_CONTROLLERS = ("nodeipam", "nodelifecycle", "podgc", "garbage")
_CLAIM_CONTROLLERS = ("claimbinder", "volumebinder", "pvcprotection", "pvprotection")
_WITH_STANDBY = ("controllers", "controllers")
_WITH_STORAGE = ("controllers", "scheduler", "storage")


class Theme(NamedTuple):
    """A kind of world. A sample that is listed twice gets twice as many steps of users."""

    samples: Sequence[Sample]
    controllers: Sequence[str]  # by their names
    components: Sequence[str] = (*_WITH_STANDBY, "scheduler")  # one that is listed twice has a standby
    nodes: int = 2
    derived: Sequence[str] = ()  # further resources, which components make
    faults: Sequence[str] = ()  # besides those of all worlds
    fixtures: Sequence[Sample] = ()
    namespace: str = "default"
    has_host_kubelets: bool = False  # with the parts of a real node, which mount volumes
    has_raft: bool = False

    @property
    def resources(self) -> list[str]:
        return list(dict.fromkeys([*(sample.kind.plural for sample in self.samples), *self.derived]))


THEMES = {
    "replicas": Theme(
        [samples.DEPLOYMENT, samples.DEPLOYMENT, samples.REPLICASET, samples.OWNED_POD, samples.BUDGET],
        ["deployment", "replicaset", "disruption", "nodeipam", "nodelifecycle", "garbage"],
        components=(*_WITH_STANDBY, "scheduler", "scheduler"),
        faults=["restore", "restore"],
    ),
    "namespaces": Theme(
        [samples.NAMESPACE, samples.ACCOUNT, samples.SECRET, samples.CONFIGMAP, samples.QUOTA, samples.WEBHOOK],
        ["namespace", "serviceaccount", "serviceaccount-token", "resourcequota", "garbage"],
        components=_WITH_STANDBY,
        nodes=0,
        faults=["fail webhooks", "restore"],
        namespace="shop",
    ),
    "nodes": Theme(
        [samples.NODE, samples.POD, samples.POD, samples.DAEMONSET],
        ["daemonset", *_NODE_CONTROLLERS],
        derived=["controllerrevisions", "csinodes"],
        faults=["reboot", "reboot", "lose node"],
    ),
    "definitions": Theme(
        [samples.DEFINITION, samples.DEFINITION, samples.WIDGET, samples.RIVAL_DEFINITION, samples.PLAIN_SECRET],
        ["garbage"],
        components=["controllers"],
        nodes=0,
        faults=["fail webhooks", "lag store", "lag store", "lag store", "cut store"],
    ),
    "volumes": Theme(
        [samples.VOLUME, samples.VOLUME, samples.CLAIM, samples.POD_WITH_CLAIMS, samples.POD_WITH_CLAIMS, samples.NODE],
        ["attachdetach", *_CLAIM_CONTROLLERS, *_NODE_CONTROLLERS],
        components=_WITH_STORAGE,
        derived=["volumeattachments", "csinodes"],
        faults=["fail driver", "fail driver", "reboot"],
        fixtures=[samples.STORAGE_CLASS],
        has_host_kubelets=True,
    ),
    "services": Theme(
        [samples.SERVICE, samples.SERVICE, samples.POD, samples.SLICE, samples.SERVICE_RANGE],
        ["endpointslice", "endpoints", "servicecidr", "nodeipam", "nodelifecycle", "garbage"],
        components=["controllers", "scheduler"],
        derived=["endpoints", "ipaddresses"],
        faults=["restore"],
    ),
    "jobs": Theme(
        [samples.JOB, samples.JOB, samples.CRONJOB, samples.OWNED_POD, samples.OWNED_POD],
        ["job", "cronjob", "ttlafterfinished", "nodeipam", "nodelifecycle", "podgc", "garbage"],
        nodes=1,
        faults=["reboot"],
    ),
    "snapshots": Theme(
        [samples.CLAIM_WITH_SOURCE, samples.SNAPSHOT],
        [*_CLAIM_CONTROLLERS, "garbage"],
        components=["controllers", "storage", "storage"],
        nodes=0,
        derived=["persistentvolumes", "customresourcedefinitions"],
        faults=["fail driver", "fail driver", "fail driver"],
        fixtures=[samples.STORAGE_CLASS, _SNAPSHOT_DEFINITION, samples.SNAPSHOT_CLASS],
    ),
    "statefulsets": Theme(
        [samples.STATEFULSET, samples.STATEFULSET, samples.STATEFULSET, samples.OWNED_POD, samples.OWNED_CLAIM],
        ["statefulset", "attachdetach", *_CLAIM_CONTROLLERS, *_NODE_CONTROLLERS],
        components=_WITH_STORAGE,
        derived=["controllerrevisions", "persistentvolumes", "volumeattachments"],
        faults=["fail driver"],
        fixtures=[samples.STORAGE_CLASS],
        has_host_kubelets=True,
    ),
    "owners": Theme(
        [samples.CONFIGMAP, samples.PLAIN_SECRET],
        ["garbage"],
        components=_WITH_STANDBY,
        nodes=0,
        faults=["kill member", "freeze member", "cut member"],
        has_raft=True,
    ),
}
