"""The admission plugin StorageObjectInUseProtection: volumes and claims cannot be deleted while they are in use.

Adds a finalizer to new PersistentVolumes, PersistentVolumeClaims and VolumeAttributesClasses. The controllers
`pvcprotection`, `pvprotection` and `vacprotection` remove it when a deleted object is not in use.
"""

from minik8s.api.documents import Document
from minik8s.control.apiserver.request.admission import AdmissionAttributes, AdmissionPlugin

FINALIZERS = {
    "persistentvolumes": "kubernetes.io/pv-protection",
    "persistentvolumeclaims": "kubernetes.io/pvc-protection",
    "volumeattributesclasses.storage.k8s.io": "kubernetes.io/vac-protection",
}


class StorageObjectInUseProtection(AdmissionPlugin):
    """Adds the protection finalizers to new storage objects."""

    on_create = ("persistentvolumes", "persistentvolumeclaims", "volumeattributesclasses.storage.k8s.io")

    async def mutate(self, document: Document, attributes: AdmissionAttributes) -> None:
        """Only changes new objects: clients may remove the finalizer later."""
        finalizers = document["metadata"].setdefault("finalizers", [])
        if (name := FINALIZERS[attributes.resource.group_resource]) not in finalizers:
            finalizers.append(name)
