"""Paths to Requests."""

import pytest

from minik8s.control.apiserver.rest import routes

PATHS = [  # method, path, query → verb, group, version, resource, namespace, name, subresource
    ("GET", "/api/v1/pods", {}, ("list", "", "v1", "pods", "", "", "")),
    ("GET", "/api/v1/namespaces/d/pods", {}, ("list", "", "v1", "pods", "d", "", "")),
    ("GET", "/api/v1/namespaces/d/pods/a", {}, ("get", "", "v1", "pods", "d", "a", "")),
    ("HEAD", "/api/v1/namespaces/d/pods/a", {}, ("get", "", "v1", "pods", "d", "a", "")),
    ("GET", "/api/v1/namespaces/d/pods/a/log", {}, ("get", "", "v1", "pods", "d", "a", "log")),
    ("GET", "/api/v1/namespaces/d/pods", {"watch": "true"}, ("watch", "", "v1", "pods", "d", "", "")),
    ("GET", "/api/v1/pods", {"watch": "0"}, ("list", "", "v1", "pods", "", "", "")),
    ("GET", "/api/v1/watch/namespaces/d/pods", {}, ("watch", "", "v1", "pods", "d", "", "")),
    ("GET", "/api/v1/watch/namespaces/d/pods/a", {}, ("watch", "", "v1", "pods", "d", "a", "")),
    ("GET", "/api/v1/namespaces/d/pods/a", {"watch": "true"}, ("get", "", "v1", "pods", "d", "a", "")),
    ("GET", "/api/v1/namespaces/d/pods/a/log", {"watch": "true"}, ("get", "", "v1", "pods", "d", "a", "log")),
    ("GET", "/api/v1/watch/namespaces/d/pods/a/log", {}, ("watch", "", "v1", "pods", "d", "a", "log")),
    ("GET", "/apis/g/v1/namespaces/d/vms/a/console/x/y", {}, ("get", "g", "v1", "vms", "d", "a", "console")),
    ("PUT", "/apis/g/v1/vms/a/console/x", {}, ("update", "g", "v1", "vms", "", "a", "console")),
    ("POST", "/apis/g/v1/watch/vms", {}, ("watch", "g", "v1", "vms", "", "", "")),
    ("GET", "/apis/g/v1/proxy/namespaces/d/vms/a/x", {}, ("proxy", "g", "v1", "vms", "d", "a", "")),
    ("GET", "/apis/g/v1/namespaces//vms/a", {}, ("get", "g", "v1", "vms", "", "a", "")),
    ("GET", "/apis/g/v1/watch", {}, ("watch", "g", "v1", "", "", "", "")),
    ("BREW", "/api/v1/pods", {}, ("", "", "v1", "pods", "", "", "")),
    ("GET", "/api/v1/namespaces", {}, ("list", "", "v1", "namespaces", "", "", "")),
    ("GET", "/api/v1/namespaces/d", {}, ("get", "", "v1", "namespaces", "", "d", "")),
    ("PUT", "/api/v1/namespaces/d/finalize", {}, ("update", "", "v1", "namespaces", "", "d", "finalize")),
    ("PATCH", "/api/v1/namespaces/d/status", {}, ("patch", "", "v1", "namespaces", "", "d", "status")),
    ("GET", "/api/v1/nodes/n1", {}, ("get", "", "v1", "nodes", "", "n1", "")),
    ("POST", "/apis/apps/v1/namespaces/d/deployments", {}, ("create", "apps", "v1", "deployments", "d", "", "")),
    ("POST", "/api/v1/namespaces/d/pods/a/binding", {}, ("create", "", "v1", "pods", "d", "a", "binding")),
    ("DELETE", "/api/v1/namespaces/d/pods/a", {}, ("delete", "", "v1", "pods", "d", "a", "")),
    ("DELETE", "/api/v1/namespaces/d/pods", {}, ("deletecollection", "", "v1", "pods", "d", "", "")),
]


@pytest.mark.parametrize(("method", "path", "query", "expected"), PATHS, ids=lambda value: str(value))
def test_path_is_parsed_into_a_request(method, path, query, expected):
    request = routes.request_info(method, path, query).request
    assert request is not None
    assert (
        request.verb,
        request.group,
        request.version,
        request.resource,
        request.namespace,
        request.name,
        request.subresource,
    ) == expected


@pytest.mark.parametrize("path", ["/", "/api", "/api/v1", "/apis", "/apis/apps", "/apis/apps/v1", "/version", "/x/y/z"])
def test_discovery_and_unknown_paths_are_not_parsed_as_resource_requests(path):
    assert routes.request_info("GET", path, {}).request is None


@pytest.mark.parametrize(
    ("method", "path", "code"),
    [
        ("BREW", "/api/v1/pods", 405),
        ("OPTIONS", "/api/v1/nodes/n", 405),
        ("OPTIONS", "/api/v1/nodes/n/proxy/a/b", None),
        ("POST", "/api/v1/watch/nodes", 405),
        ("GET", "/api/v1/watch/nodes/n", None),
        ("GET", "/api/v1/watch/nodes/n/status", 404),
        ("GET", "/api/v1/proxy/nodes/n", 404),
        ("GET", "/api/v1/nodes/n/status/more", 404),
    ],
)
def test_routes_that_no_local_resource_has_are_marked(method, path, code):
    unserved = routes.request_info(method, path, {}).unserved
    assert (unserved and unserved().code) == code


def test_selectors_do_not_count_for_authorization_with_the_verb_in_the_path():
    info = routes.request_info("GET", "/api/v1/watch/secrets", {"fieldSelector": "metadata.name=a"})
    assert (info.attributes.name, info.attributes.field_selector) == ("", "")
    assert info.request.query == {"fieldSelector": "metadata.name=a"}


@pytest.mark.parametrize(
    ("path", "expected"),
    [("/api/v1/pods", "v1"), ("/apis/apps/v1/deployments", "apps/v1"), ("/apis/apps", None), ("/version", None)],
)
def test_api_group_and_version_are_parsed_from_the_url_path(path, expected):
    assert routes.group_version(path) == expected
