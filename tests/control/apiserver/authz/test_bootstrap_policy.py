"""Components have the roles that upstream gives them."""

import pytest

from minik8s.api.request import Request
from minik8s.control.apiserver.request.authorization import attributes_from_request
from minik8s.control.apiserver.request.users import User
from tests.control.apiserver.authz.test_rbac import AUTHENTICATED, allowed
from tests.control.apiserver.harness import local_core, scenario


@pytest.mark.parametrize(
    ("who", "verb", "group", "resource", "expected"),
    [
        ("system:kube-scheduler", "list", "", "pods", True),
        ("system:kube-scheduler", "create", "", "pods/binding", True),
        ("system:kube-scheduler", "update", "storage.k8s.io", "storageclasses", False),
        ("system:kube-scheduler", "list", "", "secrets", False),
        ("system:kube-scheduler", "create", "", "pods", False),
        ("system:kube-controller-manager", "create", "", "pods", True),
        ("system:kube-controller-manager", "patch", "apps", "deployments/status", True),
        ("system:kube-controller-manager", "create", "rbac.authorization.k8s.io", "clusterrolebindings", False),
        ("system:kube-proxy", "watch", "discovery.k8s.io", "endpointslices", True),
        ("system:kube-proxy", "list", "", "configmaps", False),
        ("system:kube-proxy", "patch", "", "services", False),
        ("system:serviceaccount:kube-system:job-controller", "create", "", "pods", True),
        ("bob", "list", "", "pods", False),
        ("bob", "create", "authorization.k8s.io", "selfsubjectaccessreviews", True),
    ],
)
@scenario
async def test_components_have_upstreams_roles(who, verb, group, resource, expected):
    async with local_core() as core:
        plural, _, subresource = resource.partition("/")
        request = Request(verb, group, "v1", plural, "default", "a", subresource)
        assert await allowed(core, attributes_from_request(User(who, (AUTHENTICATED,)), request)) is expected
