"""What every cluster has from the start, whoever makes it."""

import json

import pytest

from minik8s.api import errors
from minik8s.api.request import Request
from minik8s.control.apiserver.builtin_objects.bootstrap import create_builtin_objects, restore_deleted_objects
from minik8s.control.apiserver.request.users import ADMIN, SERVER
from tests.control.apiserver.harness import local_core, scenario


class Late:
    """The API, of an apiserver that looks for the Service `kubernetes` just before another one makes it."""

    def __init__(self, core) -> None:
        self._handler = core.api.as_user(ADMIN)
        self.has_looked = False

    async def call(self, request: Request):
        if not self.has_looked and (request.verb, request.resource) == ("get", "services"):
            self.has_looked = True
            raise errors.not_found("services", "", request.name)
        return await self._handler.call(request)


@scenario
async def test_concurrent_api_servers_bootstrap_without_conflicts():
    async with local_core() as core:
        handler = Late(core)
        await create_builtin_objects(
            handler, service_cidr=core.config.service_cidr, bind_address="", secure_port=1, grpc_port=2, now=""
        )
        assert handler.has_looked


@scenario
async def test_failing_webhook_does_not_keep_an_api_server_from_starting():
    rules = [{"apiGroups": ["*"], "apiVersions": ["*"], "operations": ["*"], "resources": ["*"]}]
    webhook = {"name": "all.example.com", "admissionReviewVersions": ["v1"], "sideEffects": "None", "rules": rules}
    webhook["clientConfig"] = {"service": {"namespace": "default", "name": "missing"}}
    body = json.dumps({"metadata": {"name": "all"}, "webhooks": [webhook]}).encode()
    async with local_core() as core:
        admin, cidr = core.api.as_user(ADMIN), core.config.service_cidr
        kind = ("admissionregistration.k8s.io", "v1", "validatingwebhookconfigurations")
        await admin.call(Request("create", *kind, body=body))
        await core.api.reader.wait_until_current()
        settings = {"service_cidr": cidr, "bind_address": "", "secure_port": 1, "grpc_port": 2, "now": ""}
        with pytest.raises(errors.StatusError, match="failed calling webhook"):
            await create_builtin_objects(admin, **settings)
        await create_builtin_objects(core.api.as_user(SERVER), **settings)


@scenario
async def test_deleted_service_and_range_come_back_with_the_configured_addresses():
    async with local_core() as core:
        server = core.api.as_user(SERVER)
        service = ("", "v1", "services", "default", "kubernetes")
        await server.call(Request("delete", *service))
        await server.call(Request("delete", "networking.k8s.io", "v1", "servicecidrs", "", "kubernetes"))
        await core.api.reader.wait_until_current()
        await restore_deleted_objects(
            server, core._object_reader, service_cidr="10.7.0.0/24", secure_port=1, now="2026-01-01T00:00:00Z"
        )
        assert json.loads((await server.call(Request("get", *service))).body)["spec"]["clusterIP"] == "10.7.0.1"


@scenario
async def test_only_the_default_range_is_exempt_from_webhooks():
    rules = [{"apiGroups": ["*"], "apiVersions": ["*"], "operations": ["*"], "resources": ["servicecidrs"]}]
    webhook = {"name": "all.example.com", "admissionReviewVersions": ["v1"], "sideEffects": "None", "rules": rules}
    webhook["clientConfig"] = {"service": {"namespace": "default", "name": "missing"}}
    body = json.dumps({"metadata": {"name": "all"}, "webhooks": [webhook]}).encode()
    async with local_core() as core:
        server = core.api.as_user(SERVER)
        kind = ("admissionregistration.k8s.io", "v1", "validatingwebhookconfigurations")
        await server.call(Request("create", *kind, body=body))
        await core.api.reader.wait_until_current()
        other = json.dumps({"metadata": {"name": "other"}, "spec": {"cidrs": ["10.7.0.0/24"]}}).encode()
        with pytest.raises(errors.StatusError, match="failed calling webhook"):
            await server.call(Request("create", "networking.k8s.io", "v1", "servicecidrs", body=other))
