"""Publishes the free capacity of a CSI driver, as a CSIStorageCapacity for each StorageClass and topology segment.

The scheduler uses these objects. The controller updates them once a minute, and only if the CSIDriver has
`storageCapacity: true`. As upstream's external-provisioner with `--enable-capacity`.
"""

from collections.abc import Iterable
from hashlib import sha256
from typing import Any

from minik8s.api.core_v1 import NODES
from minik8s.api.errors import internal
from minik8s.api.meta_v1 import key_of
from minik8s.api.storage_v1 import (
    CSIDRIVERS,
    CSINODES,
    CSISTORAGECAPACITIES,
    STORAGECLASSES,
    CSIStorageCapacity,
    StorageClass,
)
from minik8s.api.syntax import quantity
from minik8s.client.controller import Writes
from minik8s.client.csi_capability import build_volume_capability
from minik8s.client.csi_connection import CsiConnectionError
from minik8s.client.victims import Victim, catch_up
from minik8s.control.csi import storage_class_parameters, topology
from minik8s.control.csi.context import Can, Context, Watch
from minik8s.wire.csi import csi_pb2 as csi

NAMESPACE = "kube-system"
MANAGED_BY = "csi.storage.k8s.io/managed-by"
DRIVER = "csi.storage.k8s.io/drivername"

_SIZES = ("capacity", "maximumVolumeSize")
_MEBIBYTE = 1024 * 1024


class CapacityController:
    """Creates, updates and deletes the driver's CSIStorageCapacity objects. Keys are StorageClasses."""

    name = "capacity"

    def __init__(self, context: Context) -> None:
        self._client = context.client
        self._driver = context.config.driver
        self._period_s = context.config.capacity_s
        self._classes = context.informer(STORAGECLASSES)
        self._drivers = context.informer(CSIDRIVERS)
        self._nodes = context.informer(NODES)
        self._csinodes = context.informer(CSINODES)
        self._capacities = context.informer(CSISTORAGECAPACITIES)

    def watches(self) -> Iterable[Watch]:
        if Can.GET_CAPACITY not in self._driver.abilities:
            return ()
        return (
            Watch(STORAGECLASSES, lambda storageclass: [key_of(storageclass)]),
            Watch(CSINODES, lambda _: list(self._classes.items)),
            Watch(CSIDRIVERS, lambda _: list(self._classes.items)),
        )

    async def reconcile(self, key: str, writes: Writes) -> float | None:
        """Writes one CSIStorageCapacity for each topology segment whose capacity has changed."""
        storageclass = self._classes.get(key)
        desired = {}
        if storageclass is not None:
            for name, segments in self._segments_by_name(key).items():
                desired[name] = await self._capacity_document(name, storageclass, segments)
        existing = {
            capacity.metadata.name: capacity
            for capacity in self._capacities.items.values()
            if capacity.storageClassName == key and self._belongs_to_driver(capacity)
        }
        obsolete = existing.keys() - desired.keys()

        async def is_obsolete() -> bool:
            await catch_up(self._client, self._classes, self._drivers, self._nodes, self._csinodes)
            return obsolete.isdisjoint(self._segments_by_name(key))

        for victim in await Victim.confirmed(CSISTORAGECAPACITIES, [existing[name] for name in obsolete], is_obsolete):
            await victim.delete(writes)
        for name, document in desired.items():
            if name not in existing:
                await writes.create(CSISTORAGECAPACITIES, document, namespace=NAMESPACE)
            elif patch := _changed_sizes(existing[name], document):
                await writes.patch(CSISTORAGECAPACITIES, name, patch, namespace=NAMESPACE)
        return self._period_s if desired else None

    def _segments_by_name(self, key: str) -> dict[str, topology.Segments]:
        """Returns the topology segments of a StorageClass, by the names of their CSIStorageCapacity objects."""
        storageclass = self._classes.get(key)
        driver = self._driver.name
        csi_driver = self._drivers.get(driver)
        if storageclass is None or storageclass.provisioner != driver:
            return {}
        if csi_driver is None or not csi_driver.spec.storageCapacity:
            return {}

        by_name = {}
        for segments in topology.allowed_segments(
            driver, self._csinodes.items.values(), self._nodes.items, storageclass
        ):
            digest = sha256(repr((driver, key, sorted(segments.items()))).encode()).hexdigest()
            by_name[f"csisc-{digest[:20]}"] = segments
        return by_name

    def _belongs_to_driver(self, capacity: CSIStorageCapacity) -> bool:
        meta = capacity.metadata
        return meta.namespace == NAMESPACE and (meta.labels or {}).get(DRIVER) == self._driver.name

    async def _capacity_document(
        self, name: str, storageclass: StorageClass, segments: topology.Segments
    ) -> dict[str, Any]:
        class_parameters = storageclass.parameters or {}
        capability = build_volume_capability(
            "ReadWriteOnce", is_finer=False, fs_type=storage_class_parameters.fs_type(class_parameters)
        )
        request = csi.GetCapacityRequest(
            volume_capabilities=[capability],
            parameters=storage_class_parameters.driver_parameters(class_parameters),
            accessible_topology={"segments": segments},
        )
        try:
            response = await self._driver.call(request)
        except CsiConnectionError as error:
            raise internal(str(error)) from error
        maximum = response.maximum_volume_size if response.HasField("maximum_volume_size") else None
        return {
            "metadata": {
                "name": name,
                "labels": {DRIVER: self._driver.name, MANAGED_BY: "external-provisioner"},
            },
            "storageClassName": key_of(storageclass),
            "nodeTopology": {"matchLabels": segments},
            "capacity": _format_mebibytes(response.available_capacity),
            "maximumVolumeSize": maximum and _format_mebibytes(maximum.value),
        }


def _changed_sizes(existing: CSIStorageCapacity, document: dict[str, Any]) -> dict[str, Any]:
    return {field: document[field] for field in _SIZES if getattr(existing, field) != document[field]}


def _format_mebibytes(size_bytes: int) -> str:
    """Rounds down to whole mebibytes, so that small changes cause no writes."""
    return quantity.format_quantity(size_bytes // _MEBIBYTE * _MEBIBYTE, "binary")
