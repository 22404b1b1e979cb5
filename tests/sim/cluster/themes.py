"""Small worlds. Each has a few kinds that act on each other, and only the components that they need."""

from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

import yaml

from tests.sim.cluster import driver, samples
from tests.sim.cluster.api import samples as api_samples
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
_EXTERNAL = (samples.EXTERNAL_SERVICE, samples.EXTERNAL_ENDPOINTS)
_BROKEN_PARTS = ("silence webhooks", "refuse webhooks", "damage a secret", "break an aggregated server", "starve")
INDEPENDENT_PARTS = (
    *("break a webhook of the neighbour", "break a conversion", "break an aggregated server", "damage a secret"),
)
"""These can be broken together, and leave the work that does not need them as fast as ever."""
SLOW_PARTS = ("silence an ignored webhook", "starve the machine", "starve")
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
    episode_faults: Sequence[str] = ()  # further faults that last just as long as an episode of users
    broken_parts: Sequence[str] = ()  # Many runs end with one of these, and with more work beside it.
    crowd: Sequence[Sample] = ()  # The neighbour creates these beside a broken part. All runs then end with one.
    calls: Sequence[str] = ()  # of the driver, at which faults are aimed
    fixtures: Sequence[Sample] = ()
    namespace: str = "default"
    has_host_kubelets: bool = False  # with the parts of a real node, which mount volumes
    has_raft: bool = False
    ownership: float = 0.0  # the share of objects that users create with an owner
    idleness: float = 0.0  # the share of episodes before which users do nothing for up to a minute
    episodes: int = 12  # of users. Those that start no pods are cheap.
    regrets: int = 0  # episodes whose changes users take back while webhooks fail
    workers: int = 3  # of each controller
    bindings_max: int = 32

    @property
    def resources(self) -> list[str]:
        return list(dict.fromkeys([*(sample.kind.plural for sample in self.samples), *self.derived]))


THEMES = {
    "replicas": Theme(
        [*[samples.DEPLOYMENT] * 3, samples.REPLICASET, samples.GUARDED_POD, samples.BUDGET],
        ["deployment", "replicaset", "disruption", "nodeipam", "nodelifecycle", "garbage"],
        components=(*_WITH_STANDBY, "scheduler", "scheduler"),
        faults=["restore"],
    ),
    "namespaces": Theme(
        [*[samples.NAMESPACE] * 2, samples.ACCOUNT, samples.SECRET, samples.CONFIGMAP, samples.QUOTA, samples.WEBHOOK],
        ["namespace", "serviceaccount", "serviceaccount-token", "resourcequota", "garbage"],
        components=_WITH_STANDBY,
        nodes=0,
        faults=["fail webhooks", "restore"],
        broken_parts=[*_BROKEN_PARTS, "damage a secret"],
        namespace="shop",
        episodes=24,
    ),
    "nodes": Theme(
        [samples.NODE, samples.POD, samples.POD],
        _NODE_CONTROLLERS,
        derived=["csinodes"],
        faults=["reboot", "lose node"],
        episode_faults=["reboot"] * 8,
        broken_parts=["lose node"],
        episodes=16,
    ),
    "rollouts": Theme(
        [samples.DAEMONSET, samples.STATEFULSET, samples.STATEFULSET, samples.OWNED_POD, samples.LABELLED_NODE],
        ["daemonset", "statefulset", *_NODE_CONTROLLERS],
        derived=["controllerrevisions", "csinodes"],
    ),
    "placement": Theme(
        [*[samples.CHOOSY_POD] * 5, samples.LABELLED_NODE, samples.LABELLED_NODE, samples.POD_QUOTA],
        ["resourcequota", *_NODE_CONTROLLERS],
        components=["controllers", "scheduler", "scheduler"],
        derived=["csinodes"],
        faults=["reboot", "restore", "restore"],
        episode_faults=["stall writes"] * 4,
        fixtures=[samples.PRIORITY_CLASS],
        episodes=16,
    ),
    "reservations": Theme(
        # The pods come first, so that they race for each volume and device that appears.
        [*[samples.POD_WITH_RESERVATIONS] * 2, samples.LOCAL_CLAIM, samples.DEVICE_CLAIM, samples.LOCAL_VOLUME],
        ["resourceclaim", "resourceclaim-release", *_CLAIM_CONTROLLERS, *_NODE_CONTROLLERS],
        components=["controllers", "scheduler", "scheduler"],
        fixtures=[samples.STORAGE_CLASS, samples.DEVICE_CLASS, samples.DEVICE_SLICE, samples.DEVICE_TEMPLATE],
    ),
    "definitions": Theme(
        [samples.DEFINITION, samples.DEFINITION, samples.WIDGET, samples.RIVAL_DEFINITION, samples.PLAIN_SECRET],
        ["garbage"],
        components=["controllers"],
        nodes=0,
        faults=["fail webhooks", "lag store", "lag store", "lag store", "cut store"],
        broken_parts=_BROKEN_PARTS,
        episodes=24,
    ),
    "volumes": Theme(
        [samples.VOLUME, samples.CLAIM, *[samples.POD_WITH_CLAIMS] * 2, samples.PLAIN_NODE],
        ["attachdetach", *_CLAIM_CONTROLLERS, *_NODE_CONTROLLERS],
        components=_WITH_STORAGE,
        derived=["volumeattachments", "csinodes"],
        faults=["fail driver", "reboot", "lose node"],
        calls=[driver.ATTACH, driver.DETACH, driver.STAGE, driver.UNSTAGE, driver.UNPUBLISH],
        fixtures=[samples.STORAGE_CLASS],
        has_host_kubelets=True,
        episodes=7,
    ),
    "services": Theme(
        [*[samples.SERVICE] * 3, *[samples.BACKEND] * 3, samples.SLICE, samples.SERVICE_RANGE, *_EXTERNAL],
        ["endpointslice", "endpoints", "endpointslicemirroring", "servicecidr", "nodeipam", "nodelifecycle", "garbage"],
        components=["controllers", "scheduler"],
        derived=["ipaddresses"],
        faults=["restore"],
        episodes=18,
    ),
    "jobs": Theme(
        [samples.JOB, samples.JOB, samples.CRONJOB, samples.JOB_POD, samples.JOB_POD],
        ["job", "cronjob", "ttlafterfinished", "resourcequota", *_NODE_CONTROLLERS],
        nodes=1,
        faults=["reboot"],
        broken_parts=["exhaust a quota", "exhaust a quota", "starve"],
        idleness=0.15,
        episodes=16,
    ),
    "snapshots": Theme(
        [
            *[samples.CLAIM_WITH_SOURCE] * 2,
            *[samples.SNAPSHOT] * 2,
            samples.PROVISIONED_VOLUME,
            samples.SNAPSHOT_CONTENT,
        ],
        [*_CLAIM_CONTROLLERS, "garbage"],
        components=["controllers", "storage", "storage"],
        nodes=0,
        derived=["customresourcedefinitions"],
        faults=["fail driver"],
        calls=[
            *(driver.CREATE, driver.CLONE, driver.RESTORE, driver.EXPAND, driver.DELETE),
            *(driver.CREATE_SNAPSHOT, driver.DELETE_SNAPSHOT),
        ],
        fixtures=[samples.STORAGE_CLASS, _SNAPSHOT_DEFINITION, samples.SNAPSHOT_CLASS],
        episodes=12,
    ),
    "statefulsets": Theme(
        [*[samples.STATEFULSET_WITH_CLAIMS] * 3, samples.OWNED_POD, samples.OWNED_POD, samples.OWNED_CLAIM],
        ["statefulset", "attachdetach", *_CLAIM_CONTROLLERS, *_NODE_CONTROLLERS],
        components=_WITH_STORAGE,
        derived=["controllerrevisions", "persistentvolumes", "volumeattachments"],
        faults=["fail driver"],
        fixtures=[samples.STORAGE_CLASS],
        has_host_kubelets=True,
    ),
    "owners": Theme(
        [samples.OWNING_CONFIGMAP, samples.OWNING_SECRET],
        ["garbage"],
        components=_WITH_STANDBY,
        nodes=0,
        faults=["kill member", "freeze member", "cut member"],
        has_raft=True,
        ownership=0.7,
        episodes=20,
    ),
    # The next three have no controllers. `api.traffic` says what their clients do.
    "requests": Theme((), (), components=["operator"] * 2, nodes=0, fixtures=[api_samples.NAMESPACES]),
    "allocations": Theme((), (), components=(), nodes=0),
    "admission": Theme(
        (), (), components=(), nodes=0, fixtures=[api_samples.NAMESPACES, api_samples.POLICY_BINDING], namespace="shop"
    ),
    "tenants": Theme(
        [
            *(samples.REPLICASET, samples.STATEFULSET, samples.OWNED_POD, samples.AUTOSCALER),
            *(samples.CONFIGMAP, samples.WIDE_QUOTA, samples.WIDGET),
        ],
        ["replicaset", "statefulset", "horizontalpodautoscaler", "resourcequota", *_NODE_CONTROLLERS],
        components=["controllers", "scheduler"],
        nodes=1,
        derived=["controllerrevisions", "secrets"],
        faults=["fail webhooks"],
        broken_parts=[*INDEPENDENT_PARTS, *SLOW_PARTS],
        crowd=samples.CROWD,
        fixtures=[
            *(samples.NAMESPACE_OF_NEIGHBOUR, samples.CONVERTED_DEFINITION, samples.POD_WEBHOOK),
            *(samples.BACKEND_OF_APIS, samples.METRICS_API),
        ],
        episodes=4,
        regrets=2,
        workers=1,  # A small crowd then fills all places.
        bindings_max=1,
    ),
    "dependents": Theme(
        [samples.OWNING_CONFIGMAP, samples.OWNED_WIDGET],
        ["garbage"],
        components=["controllers"],
        nodes=0,
        fixtures=[samples.CONVERTED_DEFINITION],
        ownership=0.9,
        episodes=20,
    ),
}
ROTATION = [
    *THEMES,
    *("replicas", "requests", "definitions", "admission", "allocations", "volumes", "placement", "jobs"),
    *("namespaces", "nodes", "tenants"),
]
"""The themes of successive seeds. Those with the most code get a second turn, the cheap ones first."""
