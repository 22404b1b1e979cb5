"""All formats of dumps. To add one, write its file and add it here."""

from minik8s.tools.cluster_copy.sources.formats.cluster_info_dump import CLUSTER_INFO_DUMP
from minik8s.tools.cluster_copy.sources.formats.must_gather import MUST_GATHER
from minik8s.tools.cluster_copy.sources.formats.support_bundle import SUPPORT_BUNDLE

# The first format that matches is used. A dump that matches none is read as the output of `kubectl get`.
DUMP_FORMATS = (
    MUST_GATHER,
    SUPPORT_BUNDLE,
    CLUSTER_INFO_DUMP,
)
