"""The CSI storage controllers: the work of upstream's sidecar containers, in one process for each CSI driver."""

from minik8s.control.csi.attacher import Attacher
from minik8s.control.csi.capacity import CapacityController
from minik8s.control.csi.clone_protection import CloningProtectionController
from minik8s.control.csi.modifier import VolumeModifier
from minik8s.control.csi.provisioner import Provisioner
from minik8s.control.csi.resizer import VolumeResizer
from minik8s.control.csi.snapshotter import Snapshotter

ALL = (
    Provisioner,
    CloningProtectionController,
    Attacher,
    VolumeResizer,
    VolumeModifier,
    CapacityController,
    Snapshotter,
)
