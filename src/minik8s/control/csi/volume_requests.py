"""Builds the CreateVolumeRequest for a claim: its size, parameters, topology and data source. Used by `provisioner`."""

from minik8s.api.core_v1 import (
    NODES,
    PERSISTENTVOLUMECLAIMS,
    PERSISTENTVOLUMES,
    PersistentVolume,
    PersistentVolumeClaim,
)
from minik8s.api.storage_v1 import CSINODES, VOLUMEATTRIBUTESCLASSES, StorageClass
from minik8s.api.syntax import quantity
from minik8s.api.volumes import provisioning, volume_matching
from minik8s.client.controller import Writes
from minik8s.client.csi_capability import build_volume_capability
from minik8s.client.csi_secrets import read_secret
from minik8s.control.csi import storage_class_parameters, topology
from minik8s.control.csi.context import Can, Context
from minik8s.control.csi.snapshot_kinds import VOLUMESNAPSHOTCONTENTS, VOLUMESNAPSHOTS, is_bound
from minik8s.control.csi.source_protection import CLONE_SOURCE, protect_source
from minik8s.control.csi.storage_class_parameters import ParameterError
from minik8s.wire.csi import csi_pb2 as csi

_ALLOW_MODE_CHANGE = "snapshot.storage.kubernetes.io/allow-volume-mode-change"


class CreateVolumeRequests:
    """Turns claims into requests for the driver, and checks that they can be satisfied."""

    def __init__(self, context: Context) -> None:
        self._client = context.client
        self._driver = context.config.driver
        self._claims = context.informer(PERSISTENTVOLUMECLAIMS)
        self._volumes = context.informer(PERSISTENTVOLUMES)
        self._attributes = context.informer(VOLUMEATTRIBUTESCLASSES)
        self._nodes = context.informer(NODES)
        self._csinodes = context.informer(CSINODES)

    async def build(
        self, claim: PersistentVolumeClaim, storageclass: StorageClass, writes: Writes
    ) -> csi.CreateVolumeRequest:
        """Builds the CreateVolumeRequest for a claim. Raises ParameterError and StatusError."""
        class_parameters = storageclass.parameters or {}
        name = provisioning.volume_name_for_claim(claim)
        # If the Secrets cannot be resolved, this fails before the volume is created.
        storage_class_parameters.volume_secret_references(class_parameters, name, claim)

        fs_type = storage_class_parameters.fs_type(class_parameters)
        is_block = claim.spec.volumeMode == "Block"
        flags = storageclass.mountOptions or ()
        is_finer = Can.SINGLE_NODE_MULTI_WRITER in self._driver.abilities
        required_bytes = int(volume_matching.requested_size(claim))
        capabilities = [
            build_volume_capability(mode, is_finer=is_finer, fs_type=fs_type, flags=flags, is_block=is_block)
            for mode in claim.spec.accessModes or ()
        ]
        parameters = storage_class_parameters.driver_parameters(class_parameters) | _extra_create_metadata(claim, name)
        secret = storage_class_parameters.operation_secret(class_parameters, "provisioner", name, claim)

        request = csi.CreateVolumeRequest(
            name=name,
            capacity_range={"required_bytes": required_bytes},
            volume_capabilities=capabilities,
            parameters=parameters,
            secrets=await read_secret(self._client, secret),
            mutable_parameters=self._mutable_parameters(claim),
            volume_content_source=await self._content_source(claim, writes),
        )
        if requirement := self._topology_requirement(claim, storageclass):
            request.accessibility_requirements.CopyFrom(requirement)
        return request

    def _mutable_parameters(self, claim: PersistentVolumeClaim) -> dict[str, str]:
        """Returns the parameters of the claim's VolumeAttributesClass. Raises ParameterError."""
        name = claim.spec.volumeAttributesClassName or ""
        attributes_class = self._attributes.get(name)
        if name and (attributes_class is None or attributes_class.driverName != self._driver.name):
            raise ParameterError(f'VolumeAttributesClass "{name}" does not exist, or is of another driver')
        return (attributes_class and attributes_class.parameters) or {}

    def _topology_requirement(
        self, claim: PersistentVolumeClaim, storageclass: StorageClass
    ) -> csi.TopologyRequirement | None:
        """Returns the topology requirement for a new volume; None if there is none. Raises ParameterError."""
        if not self._driver.has_topology:
            return None
        nodes = self._nodes.items
        csinodes = self._csinodes.items
        selected = volume_matching.get_annotation(claim, volume_matching.SELECTED_NODE)
        selected_segments = topology.node_segments(self._driver.name, csinodes.get(selected), nodes.get(selected))
        if selected and not selected_segments:
            problem = f"no topology key found on node {selected}"
            raise ParameterError(f"error generating accessibility requirements: {problem}")
        all_segments = topology.allowed_segments(self._driver.name, csinodes.values(), nodes, storageclass)
        if selected and selected_segments not in all_segments:
            raise ParameterError(
                f"topology {selected_segments} from selected node {selected} is not in requisite: {all_segments}"
            )
        return topology.topology_requirement(all_segments, selected_segments, claim.metadata.name)

    async def _content_source(self, claim: PersistentVolumeClaim, writes: Writes) -> csi.VolumeContentSource | None:
        """Returns the snapshot or volume from which the new volume is copied. Raises ParameterError and StatusError."""
        source = claim.spec.dataSource or claim.spec.dataSourceRef
        if source is None:
            return None
        if source.kind == "VolumeSnapshot":
            return await self._snapshot_source(claim, source.name)
        if source.kind == "PersistentVolumeClaim":
            return await self._clone_source(claim, source.name, writes)
        raise ParameterError(f"unsupported dataSource {source.kind}")

    async def _clone_source(self, claim: PersistentVolumeClaim, name: str, writes: Writes) -> csi.VolumeContentSource:
        """Returns the volume of another claim as the source of a new one, and protects that claim from deletion."""
        source_claim = self._claims.get(f"{claim.metadata.namespace}/{name}")
        volume = self._volumes.get((source_claim and source_claim.spec.volumeName) or "")
        if source_claim is None or volume is None or not volume_matching.is_bound(source_claim):
            raise ParameterError(f"error getting PVC {name} (it is not bound) from api server")
        if volume.spec.csi is None or volume.spec.csi.driver != self._driver.name:
            raise ParameterError(f"the source volume of claim {name} is not of driver {self._driver.name}")
        if _volume_mode(volume) != _volume_mode(claim):
            rule = "the source PVC and destination PVCs must have the same volume mode for cloning."
            raise ParameterError(
                f"{rule}  Source is {_volume_mode(volume)}, but new PVC requested {_volume_mode(claim)}"
            )
        if volume_matching.requested_size(claim) < volume_matching.requested_size(source_claim):
            raise ParameterError("error, new PVC request must be greater than or equal in size to the specified PVC")
        await protect_source(source_claim, CLONE_SOURCE, writes)
        return csi.VolumeContentSource(volume={"volume_id": volume.spec.csi.volumeHandle})

    async def _snapshot_source(self, claim: PersistentVolumeClaim, name: str) -> csi.VolumeContentSource:
        """Returns a VolumeSnapshot as the source of a new volume. Raises ParameterError and StatusError."""
        snapshot = await self._client.get(VOLUMESNAPSHOTS, name, namespace=claim.metadata.namespace)
        if snapshot.status is None or not snapshot.status.readyToUse:
            raise ParameterError(f"snapshot {name} is not Ready")
        if volume_matching.requested_size(claim) < quantity.parse(snapshot.status.restoreSize):
            raise ParameterError(f"requested volume size is less than the size for the source snapshot {name}")
        content = await self._client.get(VOLUMESNAPSHOTCONTENTS, snapshot.status.boundVolumeSnapshotContentName)
        if not is_bound(snapshot, content):
            raise ParameterError(f"snapshot {name} has the content of another one")
        if content.spec.driver != self._driver.name or content.status is None:
            raise ParameterError(f"snapshot {name} is not of driver {self._driver.name}")
        is_other_mode = content.spec.sourceVolumeMode not in ("", _volume_mode(claim))
        if is_other_mode and volume_matching.get_annotation(content, _ALLOW_MODE_CHANGE) != "true":
            problem = "modifies the mode of the source volume but does not have permission to do so."
            missing = f"annotation is not present on snapshotcontent {content.metadata.name}"
            raise ParameterError(
                f"requested volume {provisioning.volume_name_for_claim(claim)} {problem} {_ALLOW_MODE_CHANGE} {missing}"
            )
        return csi.VolumeContentSource(snapshot={"snapshot_id": content.status.snapshotHandle})


def _volume_mode(obj: PersistentVolume | PersistentVolumeClaim) -> str:
    return obj.spec.volumeMode or "Filesystem"


def _extra_create_metadata(claim: PersistentVolumeClaim, volume: str) -> dict[str, str]:
    """Returns the parameters that name the claim and volume, as with external-provisioner's `--extra-create-metadata`.

    Most installations set this flag.
    """
    names = {"pvc/name": claim.metadata.name, "pvc/namespace": claim.metadata.namespace, "pv/name": volume}
    return {f"{storage_class_parameters.PREFIX}{key}": value for key, value in names.items()}
