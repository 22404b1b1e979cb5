"""What OpenAPI says of the built-in kinds, and of a custom one."""

import json

from minik8s.control.apiserver.extensions.conversion import NoConversion
from minik8s.control.apiserver.extensions.custom_kind import build_resources
from minik8s.control.apiserver.extensions.custom_object_decoding import ConversionCache
from minik8s.control.apiserver.resources import ALL
from minik8s.control.apiserver.rest.discovery import group_version_path
from minik8s.control.apiserver.rest.openapi import OpenApiDocuments
from minik8s.control.apiserver.rest.swagger import to_openapi_v2

OPENAPI = OpenApiDocuments(ALL)
PATHS = tuple(dict.fromkeys(group_version_path(resource).lstrip("/") for resource in ALL))


def document(path):
    return json.loads(OPENAPI.find_document(path)[0])


def published(schema, **more):
    spec = {"group": "example.com", "scope": "Namespaced", "names": {"plural": "gadgets", "kind": "Gadget"}}
    version = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": schema}} | more
    made = build_resources({"metadata": {}, "spec": spec | {"versions": [version]}}, NoConversion(), ConversionCache())
    documents = [json.loads(OpenApiDocuments(made).find_document("apis/example.com/v1")[0])]
    newer = documents[0]["components"]["schemas"]["com.example.v1.Gadget"]
    return newer, to_openapi_v2(documents, "1")["definitions"]["com.example.v1.Gadget"]


GVK = [{"group": "example.com", "kind": "Gadget", "version": "v1"}]
OPEN = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
