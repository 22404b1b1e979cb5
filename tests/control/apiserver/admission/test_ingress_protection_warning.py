"""Clients learn that the password of their Ingress is ignored."""

import pytest

from tests.control.apiserver.harness import local_core
from tests.control.apiserver.writes.client import Client
from tests.helpers.scenario import scenario
from tests.helpers.waiting import until
from tests.node.ingress.factories import NGINX, backend

OURS = "minik8s.io/ingress-controller"


@pytest.mark.parametrize(
    ("controllers", "class_name", "is_warned"),
    [
        ({"minik8s": OURS}, "minik8s", True),
        ({"minik8s": OURS}, "nginx", True),
        ({"minik8s": OURS, "nginx": "k8s.io/ingress-nginx"}, "nginx", False),
        ({}, "nginx", False),
    ],
)
@scenario
async def test_writes_of_a_served_ingress_warn_about_its_authentication(controllers, class_name, is_warned):
    async def are_classes_cached() -> bool:
        return len((await client.call("list", "ingressclasses", resourceVersion="0"))["items"]) == len(controllers)

    async with local_core() as core:
        client = Client(core.api)
        for name, controller in controllers.items():
            await client.create("ingressclasses", {"metadata": {"name": name}, "spec": {"controller": controller}})
        await until(are_classes_cached)
        metadata = {"name": "a", "annotations": {NGINX + "auth-type": "basic"}}
        spec = {"ingressClassName": class_name, "defaultBackend": backend("web")}
        await client.create("ingresses", {"metadata": metadata, "spec": spec})
        assert ("auth-type" in str(client.response.warnings)) == is_warned
        await client.patch("ingresses", "a", {"metadata": {"annotations": {NGINX + "auth-type": None}}})
        assert client.response.warnings == ()
        await client.patch("ingresses", "a", {"metadata": {"annotations": {NGINX + "auth-url": "http://login"}}})
        assert ("auth-url" in str(client.response.warnings)) == is_warned
