"""Turns the in-tree volumes of clouds into CSI volumes, as CSI migration does. Only those are attached in a copy."""

from minik8s.tools.cluster_copy.draft import CopyDraft

# The field of the volume → its CSI driver, and the field with the ID of the disk.
_DRIVERS = {
    "awsElasticBlockStore": ("ebs.csi.aws.com", "volumeID"),
    "azureDisk": ("disk.csi.azure.com", "diskURI"),
    "cinder": ("cinder.csi.openstack.org", "volumeID"),
    "gcePersistentDisk": ("pd.csi.storage.gke.io", "pdName"),
    "vsphereVolume": ("csi.vsphere.vmware.com", "volumePath"),
}


def migrate_cloud_disks(draft: CopyDraft) -> None:
    """Replace the source of these volumes."""
    for volume in draft.of_kind("PersistentVolume"):
        spec = volume["spec"]
        for field in _DRIVERS.keys() & spec.keys():
            driver, identifier = _DRIVERS[field]
            spec["csi"] = {"driver": driver, "volumeHandle": spec.pop(field)[identifier]}
            draft.note_change(volume, f"it is a volume of the CSI driver {driver} instead of {field}")
