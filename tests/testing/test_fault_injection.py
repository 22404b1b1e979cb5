"""What tests do to a cluster."""

from pathlib import Path

from minik8s.cluster.directory.cluster import ClusterError
from minik8s.cluster.directory.requested_settings import resolve_settings
from minik8s.testing.fault_injection import FaultInjection
from tests.cluster.factories import wanted


class Silent(FaultInjection):
    """Its API servers write no list of requests."""

    def requests(self, **selection: object) -> list:
        raise ClusterError("the list is not written")


def test_describe_still_works_for_an_unresponsive_cluster(tmp_path: Path) -> None:
    cluster = Silent()
    cluster.attach(resolve_settings(tmp_path / "a", wanted(links=True)), tmp_path / "a", "")
    assert cluster.describe("default").splitlines()[-1] == "the list is not written"
