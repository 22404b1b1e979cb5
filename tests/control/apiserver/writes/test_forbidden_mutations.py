"""A mutating webhook cannot set what a client cannot set."""

import base64

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding

from minik8s.api.request import APPLY_PATCH, MERGE_PATCH
from tests.control.apiserver.admission.dynamic.hooks import ANY, CONFIG_MAP, install, world
from tests.control.apiserver.admission.dynamic.webhook_server import saying
from tests.control.apiserver.extensions.samples import GADGETS, call, define, definition, gadget, version
from tests.control.apiserver.harness import ADMIN
from tests.control.apiserver.writes.client import DEPLOYMENT, refused

LONG_AGO = "2001-01-01T00:00:00Z"


async def mutate(api, server, resource, values, **settings):
    """Lets a webhook set these values, by their paths."""
    is_installed = bool(server.handlers)
    server.handlers["/"] = saying(patch=[{"op": "add", "path": path, "value": values[path]} for path in values])
    if not is_installed:
        webhook = {"clientConfig": server.config("/"), "rules": [ANY | {"resources": [resource]}]}
        await install(api, "mutating", webhook | settings)


@world
async def test_a_webhook_cannot_move_an_object_to_another_namespace(api, client, server):
    await client.create("configmaps", CONFIG_MAP)
    await mutate(api, server, "configmaps", {"/metadata/namespace": "kube-system"})
    assert (await refused(client.create("configmaps", {"metadata": {"name": "b"}}))).code == 400
    assert (await refused(client.patch("configmaps", "a", {"data": {"k": "w"}}))).code == 400


@world
async def test_a_webhook_cannot_rename_an_object_that_the_path_names(api, client, server):
    await client.create("configmaps", CONFIG_MAP)
    await mutate(api, server, "configmaps", {"/metadata/name": "other"})
    assert (await refused(client.patch("configmaps", "a", {"data": {"k": "w"}}))).code == 422
    new = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "b"}}
    assert (await refused(client.patch("configmaps", "b", new, APPLY_PATCH, fieldManager="test"))).code == 400
    assert (await client.create("configmaps", new))["metadata"]["name"] == "other"


@world
async def test_a_webhook_cannot_set_the_metadata_of_the_server_or_the_status(api, client, server):
    forged = {"/metadata/creationTimestamp": LONG_AGO, "/metadata/generation": 7, "/status": {"replicas": 7}}
    identity = {"/metadata/uid": "forged", "/metadata/deletionTimestamp": LONG_AGO}
    await mutate(api, server, "deployments", forged | identity)
    created = await client.create("deployments", DEPLOYMENT)
    await mutate(api, server, "deployments", forged)
    for written in (created, await client.patch("deployments", "a", {"metadata": {"labels": {"a": "b"}}})):
        assert (written["metadata"]["generation"], written["status"]) == (1, {})
        assert not {LONG_AGO, "forged"} & {value for value in written["metadata"].values() if isinstance(value, str)}
    for path, value in identity.items():
        await mutate(api, server, "deployments", {path: value})
        assert (await refused(client.patch("deployments", "a", {"spec": {"replicas": 2}}))).code == 422


@world
async def test_a_webhook_for_the_status_of_a_custom_object_changes_only_the_status(api, client, server):
    handler, where = api.as_user(ADMIN), {"namespace": "default"}
    await define(handler, definition(version(subresources={"status": {}})))
    await call(handler, "create", GADGETS, document=gadget("a", count=1), **where)
    await mutate(api, server, "gadgets/status", {"/spec/count": 7, "/status/replicas": 7})
    where |= {"name": "a", "subresource": "status", "content_type": MERGE_PATCH}
    written = await call(handler, "patch", GADGETS, document={"status": {"replicas": 1}}, **where)
    assert (written["spec"]["count"], written["status"]) == (1, {"replicas": 7})


@world
async def test_the_name_is_generated_from_the_prefix_that_a_webhook_has_set(api, client, server):
    await mutate(api, server, "configmaps", {"/metadata/generateName": "webhook-"})
    created = await client.create("configmaps", {"metadata": {"generateName": "client-"}})
    assert created["metadata"]["name"].startswith("webhook-")


@world
async def test_a_webhook_cannot_change_the_requester_of_a_csr(api, client, server):
    resource = "certificatesigningrequests"
    builder = x509.CertificateSigningRequestBuilder(x509.Name.from_rfc4514_string("CN=jane"))
    pem = builder.sign(Ed25519PrivateKey.generate(), None).public_bytes(Encoding.PEM)
    spec = {"request": base64.b64encode(pem).decode(), "signerName": "example.com/s", "usages": ["client auth"]}
    unmutated = await client.create(resource, {"metadata": {"name": "a"}, "spec": spec})
    assert unmutated["spec"]["username"] == ADMIN.name
    forged = {"/spec/username": "other", "/spec/uid": "7", "/spec/groups": ["others"], "/spec/extra": {"a": ["b"]}}
    # When it is called again, the webhook comes after all mutating plugins.
    await mutate(
        api, server, resource, forged | {"/metadata/labels": {"mutated": "yes"}}, reinvocationPolicy="IfNeeded"
    )
    created = await client.create(resource, {"metadata": {"name": "b"}, "spec": spec})
    for written in (created, await client.patch(resource, "a", {})):
        assert written["metadata"]["labels"] == {"mutated": "yes"}
        assert written["spec"] == unmutated["spec"]
