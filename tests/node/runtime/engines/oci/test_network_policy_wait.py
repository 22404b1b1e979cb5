"""After a restart of a node, pods wait for the rules of the cluster's NetworkPolicies, if it has any."""

import asyncio
import subprocess
from pathlib import Path

import pytest

from minik8s.node.pod_links import POLICIES_FILE
from minik8s.node.policy.nft_changes import IncrementalPolicyRenderer
from minik8s.node.runtime.engines.oci import network
from minik8s.node.runtime.engines.oci.cni import CniError
from tests.node.networks import Place, needs_networks


@needs_networks
def test_pod_may_start_only_once_the_rules_of_existing_policies_are_loaded(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(network, "_POLICY_CHECKS", 1)
    manager = network.CniNetworkManager(tmp_path / "bin", tmp_path, tmp_path)

    def life() -> None:
        asyncio.run(manager.wait_for_policy_rules())
        (tmp_path / POLICIES_FILE).touch()
        with pytest.raises(CniError, match="NetworkPolicies of the cluster are not applied"):
            asyncio.run(manager.wait_for_policy_rules())
        script = IncrementalPolicyRenderer("n").render_whole_script()
        subprocess.run(["nft", "-f", "-"], input=script, text=True, check=True)
        asyncio.run(manager.wait_for_policy_rules())

    node = Place()
    try:
        node.call(life)
    finally:
        node.close()
