"""Which certificates a projection of ClusterTrustBundles has."""

import pytest

from minik8s.api.certificates_v1 import CLUSTERTRUSTBUNDLES
from minik8s.api.core_v1 import ClusterTrustBundleProjection
from minik8s.api.meta_v1 import LabelSelector
from minik8s.client.client import Client
from minik8s.control.apiserver.request.users import User
from minik8s.node.kubelet.spec.downward_api import ContainerConfigError
from minik8s.node.kubelet.volumes.trust_bundles import read_trust_anchors
from tests.control.apiserver.harness import ADMIN, local_api, scenario
from tests.helpers.pod_certificates import SIGNER, certificate

ONE, TWO, OLD = certificate("one"), certificate("two"), certificate("old")


def of_signer(selector: LabelSelector | None) -> ClusterTrustBundleProjection:
    return ClusterTrustBundleProjection(path="ca", signerName=SIGNER, labelSelector=selector)


@scenario
async def test_bundles_are_selected_by_name_or_by_signer_and_labels() -> None:
    async with local_api() as api:
        admin = Client(api.as_user(ADMIN), field_manager="test")
        for name, stage, text in (("a", "live", f"{ONE}# note\n{TWO}"), ("b", "live", TWO), ("c", "old", OLD)):
            metadata = {"name": f"shop.example:pods:{name}", "labels": {"stage": stage}}
            spec = {"signerName": SIGNER, "trustBundle": text}
            await admin.create(CLUSTERTRUSTBUNDLES, {"metadata": metadata, "spec": spec})
        foreign = {"signerName": "bank.example/pods", "trustBundle": certificate("bank")}
        await admin.create(CLUSTERTRUSTBUNDLES, {"metadata": {"name": "bank.example:pods:a"}, "spec": foreign})
        kubelet = Client(api.as_user(User("system:node:n1", ("system:nodes",))), field_manager="kubelet")

        named = ClusterTrustBundleProjection(path="ca", name="shop.example:pods:c")
        live = of_signer(LabelSelector(matchLabels={"stage": "live"}))
        optional = ClusterTrustBundleProjection(path="ca", name="none", optional=True)
        assert await read_trust_anchors(kubelet, named) == OLD
        assert await read_trust_anchors(kubelet, live) == "".join(sorted([ONE, TWO]))
        assert await read_trust_anchors(kubelet, of_signer(LabelSelector())) == "".join(sorted([ONE, TWO, OLD]))
        assert await read_trust_anchors(kubelet, optional) == ""
        with pytest.raises(ContainerConfigError, match="matched zero"):
            await read_trust_anchors(kubelet, of_signer(None))
        with pytest.raises(ContainerConfigError, match="not found"):
            await read_trust_anchors(kubelet, ClusterTrustBundleProjection(path="ca", name="none"))
