"""The live timeline of a real cluster."""

import asyncio
import json
from typing import Any

import pytest

from minik8s.cluster.directory.certificates import ClusterCertificates
from minik8s.kit.crypto.tls import client_context
from minik8s.testing.cluster import Cluster
from minik8s.tools.ui.recorder import TimelineRecorder, WatchedCluster
from minik8s.tools.ui.user_api import UserApiClient, UserApiCredentials
from tests.helpers.waiting import until, wait_until
from tests.tools.ui.serving import read

pytestmark = pytest.mark.long

DEFINITION = """
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: services.serving.example.com}
spec:
  group: serving.example.com
  scope: Namespaced
  names: {plural: services, singular: service, kind: Service}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
"""


class LateLists(UserApiClient):
    """Lists ConfigMaps only when the test allows it."""

    may_list: asyncio.Event

    async def get(self, path: str, **query: str) -> Any:
        if path.endswith("/configmaps"):
            await self.may_list.wait()
        return await super().get(path, **query)


def changes_of(timeline: dict[str, Any], name: str, resource: str) -> list[tuple[str, str]]:
    """The API version and the type of each change of the objects with a name."""
    return [
        (each["apiVersion"], change["type"])
        for change in timeline["changes"]
        if (each := timeline["objects"][change["object"]])["name"] == name and each["resource"] == resource
    ]


def test_recorder_loses_no_changes_between_stored_history_and_its_initial_lists(cluster: Cluster) -> None:
    async def record() -> dict[str, Any]:
        admin = ClusterCertificates(cluster.record, cluster.directory / "pki").admin_identity()
        api = LateLists(UserApiCredentials(cluster.url, client_context(admin), {}))
        api.may_list = asyncio.Event()
        recorder = TimelineRecorder(api, "test", "default", WatchedCluster(cluster.record, cluster.directory))
        recording = asyncio.create_task(recorder.run())
        try:
            live = await recorder.wait_for_timeline()
            cluster.kubectl("create", "configmap", "early")
            cluster.kubectl("label", "configmap", "early", "step=second")
            api.may_list.set()
            await until(lambda: b'"step":"second"' in live.encode_with_update_number()[1])
            return dict(json.loads(live.encode_with_update_number()[1]))
        finally:
            recording.cancel()
            await asyncio.wait([recording])
            await api.close()

    timeline = asyncio.run(record())
    assert changes_of(timeline, "early", "configmaps") == [("v1", "create"), ("v1", "update")]
    entries = [*timeline["changes"], *timeline["marks"], *timeline["members"]]
    assert timeline["startMs"] >= min(each["atMs"] for each in entries), "it begins with the cluster"


def test_kinds_with_the_same_plural_in_different_groups_are_recorded_separately(cluster: Cluster, url: str) -> None:
    def changes() -> set[tuple[str, str]]:
        return set(changes_of(json.loads(read(url, "timeline")), "twin", "services"))

    cluster.kubectl("apply", "-f", "-", stdin=DEFINITION)
    cluster.wait("crd/services.serving.example.com", "Established")
    cluster.kubectl(
        "apply", "-f", "-", stdin="{apiVersion: serving.example.com/v1, kind: Service, metadata: {name: twin}}\n"
    )
    cluster.kubectl("create", "service", "externalname", "twin", "--external-name=example.com")
    wait_until(lambda: {version for version, _ in changes()} == {"v1", "serving.example.com/v1"})
    cluster.kubectl("delete", "service", "twin")
    wait_until(lambda: ("v1", "delete") in changes())
    assert ("serving.example.com/v1", "delete") not in changes()
