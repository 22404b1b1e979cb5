"""A kind is its group and its name: a custom kind gets nothing from a built-in kind that has its name."""

import ast
from pathlib import Path

from minik8s.api.errors import StatusError
from minik8s.api.request import MERGE_PATCH
from minik8s.control.apiserver import resources, writes
from minik8s.control.apiserver.request.users import ADMIN
from tests.control.apiserver.extensions.samples import call, version
from tests.control.apiserver.extensions.test_crd_lifecycle import definition_of, install
from tests.control.apiserver.test_lagging import two_servers
from tests.sim.control.steered import in_virtual_time

OPEN = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
SPEC = {"nodeName": "n", "finalizers": ["kubernetes"], "selector": {"a": "b"}}


async def life_of_an_object(server, kind, plural):
    """Returns what each kind of write to an object of a new custom kind results in."""
    await install(server, definition_of(plural, kind, "a.b", version(schema=OPEN, subresources={"status": {}})))
    handler, place = server.core.api.as_user(ADMIN), ("a.b", "v1", plural)
    new = {"apiVersion": "a.b/v1", "kind": kind, "metadata": {"name": "default"}, "spec": SPEC}
    status = {"metadata": {"labels": {"a": "b"}}, "status": {"phase": "Running"}}
    writes = [
        ("update", {"name": "default", "document": new}),
        ("create", {"document": new}),
        ("patch", {"name": "default", "document": {"spec": {"a": 1}}, "content_type": MERGE_PATCH}),
        ("patch", {"name": "default", "document": status, "content_type": MERGE_PATCH, "subresource": "status"}),
        ("delete", {"name": "default"}),
        ("get", {"name": "default"}),
    ]
    results = []
    for verb, arguments in writes:
        try:
            document = await call(handler, verb, place, namespace="default", **arguments)
        except StatusError as error:
            results.append(error.code)
            continue
        metadata = document["metadata"]
        owned = [entry["fieldsV1"] for entry in metadata.get("managedFields", ())]
        results.append((sorted(metadata), metadata.get("generation"), owned, document.get("status")))
    return results


@in_virtual_time
async def test_a_custom_kind_with_the_name_of_a_builtin_kind_behaves_as_any_other():
    plurals = {resource.kind: resource.plural for resource in resources.ALL}
    async with two_servers() as (server, _):
        expected = await life_of_an_object(server, "Gadget", "gadgets")
        differing = [kind for kind in plurals if await life_of_an_object(server, kind, plurals[kind]) != expected]
        assert differing == []


def test_no_step_of_a_write_names_a_builtin_kind():
    kinds = {resource.kind for resource in resources.STORED} - {"Node"}  # The target of a Binding is a Node.
    named = [
        f"{path.name}:{node.lineno}: {node.value}"
        for path in Path(writes.__file__).parent.glob("*.py")
        for node in ast.walk(ast.parse(path.read_text()))
        if isinstance(node, ast.Constant) and node.value in kinds
    ]
    assert named == [], "make this fact a field or a hook of Resource, and set it in the file of the kind"
