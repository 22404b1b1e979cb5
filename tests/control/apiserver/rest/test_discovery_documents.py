"""Discovery is served in its dialects, and revalidated."""

import pytest

from tests.control.apiserver.harness import scenario

pytestmark = pytest.mark.long


@scenario
async def test_aggregated_and_legacy_discovery_and_openapi_are_served_with_http_caching(world):
    async with world.serving_api() as server, world.session(server, world.admin) as session:
        wanted = "application/json;g=apidiscovery.k8s.io;v={};as=APIGroupDiscoveryList"
        for version in ("v2", "v2beta1"):
            answer = await session.get("/apis", headers={"Accept": wanted.format(version)})
            assert answer.headers["Content-Type"] == wanted.format(version)
            assert (await answer.json())["apiVersion"] == f"apidiscovery.k8s.io/{version}"
        plain = await session.get("/apis")
        assert (await plain.json())["kind"] == "APIGroupList"
        as_yaml = await session.get("/apis", headers={"Accept": "application/yaml"})
        assert (as_yaml.content_type, "kind: APIGroupList" in await as_yaml.text()) == ("application/yaml", True)
        assert (await session.get("/apis", headers={"Accept": "image/png"})).status == 406
        known = {"Accept": wanted.format("v2beta1"), "If-None-Match": answer.headers["ETag"]}
        again = await session.get("/apis", headers=known)
        assert again.status == 304
        index = await (await session.get("/openapi/v3")).json()
        document = await session.get(index["paths"]["apis/apps/v1"]["serverRelativeURL"])
        assert "immutable" in document.headers["Cache-Control"]
        about_version = await (await session.get(index["paths"]["version"]["serverRelativeURL"])).json()
        assert list(about_version["components"]["schemas"]) == ["io.k8s.apimachinery.pkg.version.Info"]
        older = await session.get("/openapi/v2", headers={"Accept-Encoding": "gzip"})
        assert (older.headers["Content-Encoding"], (await older.json())["swagger"]) == ("gzip", "2.0")
