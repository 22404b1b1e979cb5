"""The annotations with which a kubelet's events name another pod on the files of a ReadWriteOnce volume."""

# Of the event FailedMount, while a container waits for that pod:
HOLDER_POD = "minik8s.io/holder-pod"  # NAMESPACE/NAME; "" if it has no running container yet
HOLDER_NODE = "minik8s.io/holder-node"  # "" if the holder is on the node of the pod that waits

# Of the event VolumeSharedByNodes:
SHARED_CLAIM = "minik8s.io/shared-claim"  # NAMESPACE/NAME; "" if the two pods have different claims
