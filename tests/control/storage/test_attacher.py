"""What a VolumeAttachment says when a driver attaches nothing."""

import asyncio
from types import SimpleNamespace

import msgspec
import pytest

from minik8s.api.errors import StatusError
from minik8s.api.storage_v1 import CSINode, VolumeAttachment
from minik8s.client.csi_connection import CsiConnectionError
from minik8s.control.storage.attacher import Attacher
from minik8s.control.storage.context import Can, CsiDriverInfo
from tests.api.storage import volume
from tests.control.caches import Writes, context


class Full:
    async def call(self, request):
        raise CsiConnectionError("RESOURCE_EXHAUSTED", "no more volumes")


def test_attach_error_has_the_resource_exhausted_code_when_the_node_is_full():
    finalizers = ["external-attacher/a"]
    meta = {"name": "va", "finalizers": finalizers, "annotations": {"csi.alpha.kubernetes.io/node-id": "id"}}
    spec = {"attacher": "a", "nodeName": "n1", "source": {"persistentVolumeName": "v"}}
    csinode = {"metadata": {"name": "n1"}, "spec": {"drivers": [{"name": "a", "nodeID": "id"}]}}
    found = {
        "volumeattachments": [msgspec.convert({"metadata": meta, "spec": spec}, VolumeAttachment)],
        "persistentvolumes": [
            volume(meta={"finalizers": finalizers}, hostPath=None, csi={"driver": "a", "volumeHandle": "h"})
        ],
        "csinodes": [msgspec.convert(csinode, CSINode)],
    }
    config = SimpleNamespace(driver=CsiDriverInfo("a", Full(), [Can.PUBLISH_UNPUBLISH_VOLUME]))
    writes = Writes()
    with pytest.raises(StatusError, match="no more volumes"):
        asyncio.run(Attacher(context(config, **found)).reconcile("va", writes))
    [(_, change)] = writes.written
    assert change["status"]["attachError"]["errorCode"] == 8
