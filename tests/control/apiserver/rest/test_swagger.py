"""The older document says the same."""

import json
import re

from minik8s.control.apiserver.rest.swagger import to_openapi_v2
from tests.control.apiserver.rest.published import GVK, OPEN, PATHS, document, published


def test_openapi_v2_has_the_same_content_in_one_document():
    made = to_openapi_v2((document(path) for path in PATHS), "v1")
    text = json.dumps(made)
    assert set(re.findall(r'"\$ref": "#/definitions/([^"]+)"', text)) <= set(made["definitions"])
    assert "#/components/" not in text
    pod = made["definitions"]["io.k8s.api.core.v1.Pod"]
    assert pod["x-kubernetes-group-version-kind"] == [{"group": "", "kind": "Pod", "version": "v1"}]
    assert pod["properties"]["spec"]["$ref"] == "#/definitions/io.k8s.api.core.v1.PodSpec"
    assert made["definitions"]["io.k8s.apimachinery.pkg.api.resource.Quantity"]["type"] == "string"
    patch = made["paths"]["/api/v1/namespaces/{namespace}/pods/{name}"]["patch"]
    assert "application/strategic-merge-patch+json" in patch["consumes"]
    assert [each["name"] for each in patch["parameters"]][-2:] == ["pretty", "body"]


def test_non_object_schemas_have_no_type():
    """Of a List, kubectl checks the items itself, by this document."""
    made = to_openapi_v2([document("apis/apiextensions.k8s.io/v1")], "v1")["definitions"]
    package = "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1"
    fields = made[f"{package}.JSONSchemaProps"]["properties"]
    for field, name in (
        (fields["default"], "JSON"),
        (fields["enum"]["items"], "JSON"),
        (fields["items"], "JSONSchemaPropsOrArray"),
        (fields["additionalProperties"], "JSONSchemaPropsOrBool"),
    ):
        assert field["$ref"] == f"#/definitions/{package}.{name}"
        assert made[f"{package}.{name}"].keys() == {"description"}


def test_kind_that_preserves_unknown_fields_has_no_v2_properties():
    newer, older = published(OPEN)
    assert older == {"type": "object", "x-kubernetes-group-version-kind": GVK}
    assert newer["properties"]["apiVersion"]["description"].startswith(
        "APIVersion defines the versioned schema of this"
    )


def test_definitions_have_upstream_names():
    made = to_openapi_v2((document(path) for path in PATHS), "v1")
    kinds = {
        name: [gvk["kind"] for gvk in definition.get("x-kubernetes-group-version-kind", ())]
        for name, definition in made["definitions"].items()
    }
    for name in (
        "apiextensions-apiserver.pkg.apis.apiextensions.v1.CustomResourceDefinition",
        "kube-aggregator.pkg.apis.apiregistration.v1.APIServiceList",
        "api.core.v1.PodList",
        "api.autoscaling.v1.Scale",
        "api.policy.v1.Eviction",
        "api.authentication.v1.TokenRequest",
        "apimachinery.pkg.apis.meta.v1.Status",
    ):
        assert kinds[f"io.k8s.{name}"] == [name.rpartition(".")[2]]
    assert not [name for name in kinds if name.startswith(("io.k8s.api.apiextensions", "io.k8s.api.apiregistration"))]
    listed = made["paths"]["/api/v1/nodes"]["get"]["responses"]["200"]["schema"]
    assert listed == {"$ref": "#/definitions/io.k8s.api.core.v1.NodeList"}


def test_operations_have_unique_names_and_describe_their_parameters():
    paths = to_openapi_v2((document(path) for path in PATHS), "v1")["paths"]
    operations = {}
    for path, item in paths.items():
        for method in item.keys() - {"parameters"}:
            assert operations.setdefault(item[method]["operationId"], (method, path)) == (method, path)
    assert operations["listCoreV1PodForAllNamespaces"] == ("get", "/api/v1/pods")
    assert operations["deleteCoreV1CollectionNamespacedPod"] == ("delete", "/api/v1/namespaces/{namespace}/pods")
    assert operations["readRbacAuthorizationV1ClusterRole"][1].endswith("/clusterroles/{name}")
    assert "deleteCoreV1CollectionNamespace" not in operations
    parameters = {parameter["name"]: parameter["type"] for parameter in paths["/api/v1/pods"]["get"]["parameters"]}
    assert parameters.items() >= {"labelSelector": "string", "limit": "integer", "watch": "boolean"}.items()


def test_custom_kind_does_not_replace_a_builtin_definition_of_its_name():
    name = "io.k8s.api.core.v1.PodSpec"
    schema = {
        "type": "object",
        "x-kubernetes-group-version-kind": [{"group": "core.api.k8s.io", "version": "v1", "kind": "PodSpec"}],
    }
    custom = {"paths": {}, "components": {"schemas": {name: schema}}}
    assert "containers" in to_openapi_v2([document("api/v1"), custom], "v1")["definitions"][name]["properties"]
