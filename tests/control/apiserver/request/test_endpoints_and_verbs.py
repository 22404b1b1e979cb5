"""Which verbs a resource has at which paths."""

import pytest

from minik8s.api.errors import StatusError
from minik8s.control.apiserver.extensions.conversion import NoConversion
from minik8s.control.apiserver.extensions.custom_kind import build_resources
from minik8s.control.apiserver.extensions.custom_object_decoding import ConversionCache
from minik8s.control.apiserver.request import endpoints_and_verbs
from minik8s.control.apiserver.resources import ALL
from minik8s.control.apiserver.rest import routes
from tests.control.apiserver.extensions.samples import definition, version

GADGETS = build_resources(definition(version(subresources={"status": {}})), NoConversion(), ConversionCache())
FOUND = {(each.group, each.version, each.plural): each for each in (*ALL, *GADGETS)}
OF_ONE = "/api/v1/namespaces/d/configmaps/a"
OF_CUSTOM = "/apis/example.com/v1/namespaces/d/gadgets"

ANSWERS = [  # method, path → the code of the refusal, or 200
    ("GET", "/api/v1/configmaps", 200),
    ("POST", "/api/v1/configmaps", 405),
    ("DELETE", "/api/v1/configmaps", 405),
    ("PUT", "/api/v1/configmaps", 405),
    ("PATCH", "/api/v1/configmaps", 405),
    ("GET", "/api/v1/configmaps/a", 404),
    ("DELETE", "/api/v1/configmaps/a", 404),
    ("POST", "/api/v1/namespaces/d/configmaps", 200),
    ("DELETE", "/api/v1/namespaces/d/configmaps", 200),
    ("PUT", "/api/v1/namespaces/d/configmaps", 405),
    ("PATCH", "/api/v1/namespaces/d/configmaps", 405),
    ("POST", OF_ONE, 405),
    ("GET", "/api/v1/namespaces/d/bindings/a", 404),
    ("DELETE", "/apis/authentication.k8s.io/v1/tokenreviews/a", 404),
    ("DELETE", OF_ONE, 200),
    ("GET", OF_ONE + "/status", 404),
    ("DELETE", "/api/v1/nodes", 200),
    ("PUT", "/api/v1/nodes", 405),
    ("POST", "/api/v1/nodes/a", 405),
    ("GET", "/api/v1/namespaces/d/nodes", 404),
    ("DELETE", "/api/v1/namespaces", 405),
    ("GET", "/api/v1/namespaces/d/finalize", 405),
    ("PUT", "/api/v1/namespaces/d/finalize", 200),
    ("POST", "/api/v1/namespaces/d/pods/a/log", 405),
    ("DELETE", "/api/v1/namespaces/d/pods/a/status", 405),
    ("POST", "/api/v1/namespaces/d/pods/a/status", 405),
    ("GET", "/api/v1/namespaces/d/pods/a/eviction", 405),
    ("POST", "/api/v1/namespaces/d/pods/a/eviction", 200),
    ("POST", "/api/v1/pods/a/eviction", 404),
    ("GET", "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews", 405),
    ("POST", "/apis/authorization.k8s.io/v1/localsubjectaccessreviews", 404),
    ("GET", "/api/v1/namespaces/d/bindings", 405),
    ("GET", "/apis/example.com/v1/gadgets", 200),
    ("POST", "/apis/example.com/v1/gadgets", 404),
    ("DELETE", "/apis/example.com/v1/gadgets", 404),
    ("POST", OF_CUSTOM + "/a", 200),
    ("PUT", OF_CUSTOM, 400),
    ("DELETE", OF_CUSTOM + "/a/status", 405),
]


def answer(method: str, path: str) -> int:
    request = routes.request_info(method, path, {}).request
    assert request is not None
    try:
        endpoints_and_verbs.check_verb_supported(FOUND[request.group, request.version, request.resource], request)
    except StatusError as error:
        return error.code
    return 200


@pytest.mark.parametrize(("method", "path", "code"), ANSWERS, ids=lambda value: str(value))
def test_http_methods_are_allowed_only_on_the_matching_resource_paths(method, path, code):
    assert answer(method, path) == code


@pytest.mark.parametrize("resource", [each for each in FOUND.values() if each.namespaced], ids=lambda each: each.kind)
def test_writes_to_namespaced_resources_without_a_namespace_return_404_or_405(resource):
    start = f"/apis/{resource.group}" if resource.group else "/api"
    for method in ("POST", "PUT", "PATCH", "DELETE"):
        assert answer(method, f"{start}/{resource.version}/{resource.plural}") in (404, 405)
