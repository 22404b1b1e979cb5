"""Ingresses: hosts, paths and what stands behind them."""

import pytest

from tests.control.apiserver.resources.kinds import (
    KINDS,
    META,
    NAME,
    created,
    places,
    status_faults,
    validation_errors,
    warnings,
)


def test_validation_errors_match_upstream():
    assert validation_errors(
        "Ingress",
        {"metadata": NAME, "spec": {"rules": [{"http": {"paths": [{"path": "a", "pathType": "Exact"}, {}]}}]}},
    ) == [
        'spec.rules[0].http.paths[0].path: Invalid value: "a": must be an absolute path',
        'spec.rules[0].http.paths[0].backend: Invalid value: "": resource or service backend is required',
        "spec.rules[0].http.paths[1].pathType: Required value: pathType must be specified",
    ]


def ingress(host="a.b", metadata=None, **backend):
    backend = backend or {"service": {"name": "s", "port": {"number": 80}}}
    rule = {"host": host, "http": {"paths": [{"path": "/", "pathType": "Prefix", "backend": backend}]}}
    return {"metadata": {"name": "x"} | (metadata or {}), "spec": {"rules": [rule]}}


def to_service(name="s", **port):
    return ingress(service={"name": name, "port": port or {"number": 80}})


@pytest.mark.parametrize(
    ("document", "expected"),
    [
        (to_service("1a"), []),
        (to_service("A"), ["service.name"]),
        (to_service(number=99999), ["service.port.number"]),
        (
            ingress(resource={"kind": "a/b", "name": "", "apiGroup": "A_"}),
            ["resource.apiGroup", "resource.kind", "resource.name"],
        ),
    ],
)
def test_path_backend_is_validated(document, expected):
    assert places(validation_errors("Ingress", document)) == [
        f"spec.rules[0].http.paths[0].backend.{place}" for place in expected
    ]


@pytest.mark.parametrize(("host", "is_right"), [("*.a", True), ("*", False), ("a.*", False), ("1.2.3.4", False)])
def test_rule_host_is_validated(host, is_right):
    assert (validation_errors("Ingress", ingress(host)) == []) is is_right


def test_new_ingress_cannot_have_conflicting_class_field_and_annotation():
    document = created("Ingress", ingress(metadata={"annotations": {"kubernetes.io/ingress.class": "a"}}))
    judge = KINDS["Ingress"].validate_create
    assert judge(document) == []
    document["spec"]["ingressClassName"] = "b"
    assert [cause.field for cause in judge(document)] == ["annotations.kubernetes.io/ingress.class"]


def test_load_balancer_status_is_validated():
    listening = [{"ip": "x"}, {"hostname": "1.1.1.1"}, {"ip": "1.1.1.1"}]
    found = status_faults("Ingress", {"loadBalancer": {"ingress": listening}}, ingress())
    assert places(found) == ["status.loadBalancer.ingress[0].ip", "status.loadBalancer.ingress[1].hostname"]


@pytest.mark.parametrize(
    ("hosts", "cell"),
    [(["a", ""], "a"), (["", ""], "*"), (["a", "", "b", "c", "d"], "a,b,c + 2 more..."), (["a", "b", "c"], "a,b,c")],
)
def test_ingress_hosts_column_lists_up_to_three_hosts_or_a_wildcard(hosts, cell):
    document = META | {"spec": {"rules": [{"host": host} for host in hosts]}}
    assert KINDS["Ingress"].table_row(document, 0.0)[2] == cell


def test_deprecated_ingress_class_annotation_causes_a_warning():
    assert warnings(
        "Ingress", {"metadata": {"name": "i", "annotations": {"kubernetes.io/ingress.class": "nginx"}}}
    ) == ["annotation \"kubernetes.io/ingress.class\" is deprecated, please use 'spec.ingressClassName' instead"]
