"""The names of Services that a program does not take to the user's proxy."""

from pathlib import Path
from types import SimpleNamespace

import pytest

from minik8s.cluster.clients import api
from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.inside.program_setup import proxy_exceptions


def test_only_services_of_the_namespace_have_short_names(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    services = [{"metadata": {"name": "web", "namespace": "shop"}}, {"metadata": {"name": "dev", "namespace": "tools"}}]
    client = SimpleNamespace(get=lambda *_, **__: {"metadata": {}, "items": services})
    monkeypatch.setattr(api, "admin_api", lambda *_: client)
    cluster = Cluster(
        name="a", stores=1, apiservers=1, nodes=1, network=4, ports={}, engine="process", is_rootless=True
    )
    rules = proxy_exceptions(cluster, tmp_path, "shop", {"http_proxy": "http://proxy:3128"})["NO_PROXY"].split(",")
    assert {"web", "web.shop", "dev", "dev.tools"} - set(rules) == {"dev"}
