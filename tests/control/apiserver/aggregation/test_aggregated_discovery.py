"""What other servers serve is in our documents."""

from minik8s.control.apiserver.aggregation.aggregated_discovery import (
    AggregatedDiscovery,
    AggregatedGroupVersion,
    merge_legacy_discovery,
)
from minik8s.control.apiserver.resources import ALL
from minik8s.control.apiserver.rest.discovery import unaggregated_discovery_documents
from tests.control.apiserver.aggregation.scene import OPENAPI, Scene, condition_of
from tests.control.apiserver.harness import scenario


@scenario
async def test_openapi_of_an_extension_server_is_indexed_and_proxied(tmp_path):
    scene = Scene(tmp_path)
    async with scene.playing() as server, scene.session(server) as session:
        await scene.register(server)
        await condition_of(server, "v1.fruit.example.org", "True")
        async with session.get("/openapi/v3") as answer:
            paths = (await answer.json())["paths"]
        assert paths["apis/fruit.example.org/v1"] == {"serverRelativeURL": OPENAPI}
        assert "x" not in paths
        assert "apis/apps/v1" in paths
        async with session.get(OPENAPI) as answer:
            assert (await answer.json())["info"]["title"] == "fruits"


def test_discovery_lists_aggregated_api_versions_in_priority_order():
    remotes = AggregatedDiscovery()
    for version in ("v1beta1", "v1"):  # As they were found.
        remotes.update_group_version(version, AggregatedGroupVersion("example.org", version, ()))
    remotes.retain_group_versions(["v1", "v1beta1"])
    made = unaggregated_discovery_documents(ALL)
    merge_legacy_discovery(made, remotes.group_versions)
    assert [each["version"] for each in made["/apis/example.org"]["versions"]] == ["v1", "v1beta1"]
    assert made["/apis/example.org"]["preferredVersion"]["version"] == "v1"
