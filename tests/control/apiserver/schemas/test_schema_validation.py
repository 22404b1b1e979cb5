"""A schema as generators write it, and what may stand at its root."""

from minik8s.control.apiserver.resources import ALL
from minik8s.control.apiserver.rest import openapi
from minik8s.control.apiserver.schemas import pruning, structural, validation
from minik8s.control.apiserver.schemas.schema_validation import check_schema
from tests.control.apiserver.extensions.samples import SCHEMA
from tests.control.apiserver.schemas.samples import of


def test_controller_gen_style_schema_with_a_pod_template_is_structural():
    """A pod template inside, as controller-gen does: every type and keyword of the core group's own schema."""
    components = openapi.render_group_version([each for each in ALL if each.api_version == "v1"])["components"][
        "schemas"
    ]

    def inlined(schema):
        if "$ref" in schema:
            name = schema["$ref"].rpartition("/")[2]
            if name.endswith((".Quantity", ".IntOrString")):
                return {"anyOf": [{"type": "integer"}, {"type": "string"}], "x-kubernetes-int-or-string": True}
            return {"type": "object"} if name.endswith(".ObjectMeta") else inlined(components[name])
        made = {}
        for keyword, value in schema.items():
            if keyword == "allOf":
                made |= inlined(value[0])
            elif keyword == "properties":
                made[keyword] = {name: inlined(each) for name, each in value.items()}
            elif keyword in ("items", "additionalProperties"):
                made[keyword] = inlined(value)
            elif not keyword.startswith("x-kubernetes-patch"):
                made[keyword] = value
        return made

    template = inlined({"$ref": "#/components/schemas/io.k8s.api.core.v1.PodTemplateSpec"})
    schema = of({"type": "object", "properties": {"template": template}})
    assert check_schema(schema, "schema", has_status=True) == []
    node = structural.build_schema_tree(schema)
    container = {"name": "a", "image": "i", "resources": {"limits": {"cpu": 1, "memory": "1Gi"}}, "what": 1}
    document = {"spec": {"template": {"spec": {"containers": [container]}}}}
    errors = []
    kept = pruning.prune(document, node, errors)
    assert errors == ['unknown field "spec.template.spec.containers[0].what"']
    assert validation.validate(kept, node) == []


def test_status_subresource_restricts_the_root_keywords():
    schema = SCHEMA | {"anyOf": [{"required": ["spec"]}]}
    (found,) = check_schema(schema, "schema", has_status=True)
    assert "fields are allowed at the root of the schema if the status subresource is enabled" in found.message
