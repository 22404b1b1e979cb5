"""Creates the claims, volumes, attachments and pods that tests of storage controllers begin with."""

from minik8s.api.core_v1 import NODES, PERSISTENTVOLUMECLAIMS, PERSISTENTVOLUMES, PODS
from minik8s.api.storage_v1 import VOLUMEATTACHMENTS
from minik8s.api.volumes.attachments import unique_volume_name

DRIVER = "disks.example.com"
_SIZE = {"storage": "1Gi"}


async def create_claim(client, name, *, namespace="default", meta=None, **spec):
    spec = {"accessModes": ["ReadWriteOnce"], "storageClassName": "", "resources": {"requests": _SIZE}} | spec
    document = {"metadata": {"name": name, **(meta or {})}, "spec": spec}
    return await client.create(PERSISTENTVOLUMECLAIMS, document, namespace=namespace)


async def create_volume(client, name, *, handle="h", claim=None, meta=None, **spec):
    source = {} if "hostPath" in spec else {"csi": {"driver": DRIVER, "volumeHandle": handle}}
    if claim:
        spec["claimRef"] = {field: getattr(claim.metadata, field) for field in ("namespace", "name", "uid")}
    spec = {"capacity": _SIZE, "accessModes": ["ReadWriteOnce"], **source, **spec}
    return await client.create(PERSISTENTVOLUMES, {"metadata": {"name": name, **(meta or {})}, "spec": spec})


async def create_disk(client, name, *, handle="h", namespace="default"):
    """Creates a claim and its volume with the same name."""
    claim = await create_claim(client, name, namespace=namespace, volumeName=name)
    await create_volume(client, name, handle=handle, claim=claim)
    return claim


async def create_user(client, name, claim, node="n1", *, namespace="default"):
    """Creates a pod on a node that uses a claim."""
    volumes = [{"name": "v", "persistentVolumeClaim": {"claimName": claim}}]
    spec = {"nodeName": node, "containers": [{"name": "c", "image": "i"}], "volumes": volumes}
    return await client.create(PODS, {"metadata": {"name": name}, "spec": spec}, namespace=namespace)


async def create_attachment(client, name, volume, meta=None):
    spec = {"attacher": DRIVER, "nodeName": "n1", "source": {"persistentVolumeName": volume}}
    return await client.create(VOLUMEATTACHMENTS, {"metadata": {"name": name, **(meta or {})}, "spec": spec})


async def set_phase(client, kind, name, phase):
    await client.patch(kind, name, {"status": {"phase": phase}}, namespace="default", subresource="status")


async def report_node(client, name, *handles, is_ready=True):
    """Reports the volumes that a node has mounted."""
    in_use = [unique_volume_name(DRIVER, handle) for handle in handles]
    status = {"volumesInUse": in_use, "conditions": [{"type": "Ready", "status": "True" if is_ready else "Unknown"}]}
    await client.patch(NODES, name, {"status": status}, subresource="status")
