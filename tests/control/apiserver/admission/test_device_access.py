"""Who may use devices of others, and who may allocate devices."""

import pytest

from minik8s.api.core_v1 import NAMESPACES
from minik8s.api.errors import StatusError
from minik8s.api.rbac_v1 import CLUSTERROLEBINDINGS, CLUSTERROLES
from minik8s.api.resource_v1 import RESOURCECLAIMS, RESOURCECLAIMTEMPLATES
from minik8s.client.client import Client
from minik8s.control.apiserver.request.users import User
from tests.control.apiserver.harness import ADMIN, local_api, scenario

ADMIN_ACCESS = {"devices": {"requests": [{"name": "r", "exactly": {"deviceClassName": "gpu", "adminAccess": True}}]}}
CONSUMER = {"resource": "pods", "name": "p", "uid": "1"}
RESULT = {"request": "r", "driver": "a.b", "pool": "p", "device": "d"}


@scenario
async def test_resource_claim_with_admin_access_needs_a_labelled_namespace():
    async with local_api() as api:
        client = Client(api.as_user(ADMIN), field_manager="test")
        template = {"metadata": {"name": "c"}, "spec": {"spec": ADMIN_ACCESS}}
        for kind, document in (
            (RESOURCECLAIMS, {"metadata": {"name": "c"}, "spec": ADMIN_ACCESS}),
            (RESOURCECLAIMTEMPLATES, template),
        ):
            with pytest.raises(StatusError) as caught:
                await client.create(kind, document, namespace="default")
            assert caught.value.message == (
                f'{kind.name}.resource.k8s.io "c" is invalid: spec.devices.requests[0].adminAccess: Forbidden: admin '
                "access to devices requires the `resource.kubernetes.io/admin-access: true` label on the containing "
                "namespace"
            )
        labels = {"metadata": {"labels": {"resource.kubernetes.io/admin-access": "true"}}}
        await client.patch(NAMESPACES, "default", labels)
        await client.create(RESOURCECLAIMS, {"metadata": {"name": "c"}, "spec": ADMIN_ACCESS}, namespace="default")


def rule(resources, *verbs, names=()):
    return {"apiGroups": ["resource.k8s.io"], "resources": resources, "verbs": verbs, "resourceNames": names}


async def allow(admin, name, *rules):
    """Lets a user do what the rules say."""
    await admin.create(CLUSTERROLES, {"metadata": {"name": name}, "rules": rules})
    role = {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": name}
    subject = {"apiGroup": "rbac.authorization.k8s.io", "kind": "Group", "name": name}
    await admin.create(CLUSTERROLEBINDINGS, {"metadata": {"name": name}, "roleRef": role, "subjects": [subject]})


@scenario
async def test_resource_claim_allocation_and_device_status_need_extra_permissions():
    async with local_api() as api:
        admin = Client(api.as_user(ADMIN), field_manager="test")
        status = rule(["resourceclaims/status"], "patch")
        driver = ["resourceclaims/driver"]
        await allow(admin, "none", status)
        await allow(admin, "other", status, rule(driver, "arbitrary-node:patch", names=["c.d"]))
        await allow(admin, "any-node", status, rule(driver, "arbitrary-node:patch", names=["a.b"]))
        await allow(admin, "own-node", status, rule(driver, "associated-node:patch"))
        spec = {"devices": {"requests": [{"name": "r", "exactly": {"deviceClassName": "gpu"}}]}}
        await admin.create(RESOURCECLAIMS, {"metadata": {"name": "c"}, "spec": spec}, namespace="default")
        fields = [{"key": "metadata.name", "operator": "In", "values": ["n1"]}]
        allocation = {
            "devices": {"results": [RESULT]},
            "nodeSelector": {"nodeSelectorTerms": [{"matchFields": fields}]},
        }

        async def patch(group, status, node="n1"):
            extra = {"authentication.kubernetes.io/node-name": (node,)}
            name = "system:kube-scheduler" if group == "scheduler" else "system:serviceaccount:default:driver"
            client = Client(api.as_user(User(name, ("system:authenticated", group), extra=extra)), field_manager="test")
            await client.patch(RESOURCECLAIMS, "c", {"status": status}, namespace="default", subresource="status")

        with pytest.raises(
            StatusError, match=r'/binding", verb="patch" permission: .* User ".*" cannot patch resource'
        ):
            await patch("none", {"allocation": allocation})
        await patch("scheduler", {"allocation": allocation})
        device = {name: RESULT[name] for name in ("driver", "pool", "device")}
        for group, node in (("none", "n1"), ("other", "n1"), ("own-node", "n2")):
            with pytest.raises(
                StatusError, match=r'requires resource="resourceclaims/driver", verb="\[.* cannot a.*-node:patch'
            ):
                await patch(group, {"devices": [device]}, node)
        await patch("own-node", {"devices": [device]})
        await patch("any-node", {"devices": [device | {"data": {"a": 1}}]}, "n2")
        with pytest.raises(StatusError, match="Forbidden"):
            await patch("none", {"devices": None})
        with pytest.raises(StatusError, match=r"resourceclaims/binding.*must be an allocated device"):
            await patch("any-node", {"reservedFor": [CONSUMER], "devices": [device | {"device": "other"}]})
