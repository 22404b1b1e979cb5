"""componentstatuses: the store is asked, scheduler and controllers are judged by their Leases."""

import msgspec
import pytest

from minik8s.api.errors import StatusError
from minik8s.api.request import Request
from minik8s.control.apiserver.resources.componentstatus import COMPONENTSTATUSES
from minik8s.control.apiserver.virtual_resources.componentstatuses import lease_health_error
from tests.control.apiserver.admission.world import cluster
from tests.control.apiserver.harness import ADMIN, scenario

NOON_S = 1_797_508_800.0


def lease(renewed="2026-12-17T12:00:00.000000Z", **spec):
    return {"spec": {"holderIdentity": "a", "renewTime": renewed, "leaseDurationSeconds": 15, **spec}}


@pytest.mark.parametrize(
    ("found", "error"),
    [
        (lease(), ""),
        (lease("2026-12-17T11:59:45Z"), ""),
        (lease("2026-12-17T11:59:00Z"), "a has not renewed the lease kube-system/x for 60s"),
        (lease(holderIdentity=""), "no component holds the lease kube-system/x"),
        (None, "no component holds the lease kube-system/x"),
    ],
)
def test_component_with_a_renewed_lease_is_healthy(found, error):
    assert lease_health_error("x", found, NOON_S) == error


@scenario
async def test_component_statuses_are_served_with_a_deprecation_warning():
    async with cluster() as made:
        answer = await made.call("list", "componentstatuses", namespace="")
        assert answer.warnings == ("v1 ComponentStatus is deprecated in v1.19+",)
        names = [each["metadata"]["name"] for each in msgspec.json.decode(answer.body)["items"]]
        assert names == ["controller-manager", "scheduler", "etcd-0"]
        request = Request("list", "", "v1", "componentstatuses", has_bare_items=True)
        bare = await made.core.api.as_user(ADMIN).call(request)
        assert [list(each) for each in msgspec.json.decode(bare.body)["items"]] == [["metadata", "conditions"]] * 3
        store = await made.get("componentstatuses", "etcd-0", namespace="")
        assert COMPONENTSTATUSES.table_row(store, 0) == ["etcd-0", "Healthy", "ok", ""]
        scheduler = await made.get("componentstatuses", "scheduler", namespace="")
        why = "no component holds the lease kube-system/kube-scheduler"
        assert COMPONENTSTATUSES.table_row(scheduler, 0) == ["scheduler", "Unhealthy", "", why]
        with pytest.raises(StatusError, match="not found"):
            await made.get("componentstatuses", "dns", namespace="")


@pytest.mark.parametrize(
    ("query", "names"), [({"labelSelector": "a=b"}, []), ({"fieldSelector": "metadata.name=scheduler"}, ["scheduler"])]
)
@scenario
async def test_component_statuses_are_selected(query, names):
    async with cluster() as made:
        answer = await made.core.api.as_user(ADMIN).call(Request("list", "", "v1", "componentstatuses", query=query))
        assert [status["metadata"]["name"] for status in msgspec.json.decode(answer.body)["items"]] == names
