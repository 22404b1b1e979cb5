"""The CSI storage controllers: the work of upstream's sidecar containers, in one process for each CSI driver."""

from minik8s.control.storage.attacher import Attacher
from minik8s.control.storage.capacity import CapacityController
from minik8s.control.storage.clone_protection import CloningProtectionController
from minik8s.control.storage.modifier import VolumeModifier
from minik8s.control.storage.provisioner import Provisioner
from minik8s.control.storage.resizer import VolumeResizer
from minik8s.control.storage.snapshotter import Snapshotter

ALL = (
    Provisioner,
    CloningProtectionController,
    Attacher,
    VolumeResizer,
    VolumeModifier,
    CapacityController,
    Snapshotter,
)
