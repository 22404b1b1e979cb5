"""The definitions of an operator that has no manifests for them."""

from pathlib import Path

import pytest

from minik8s.tools.install.inferred_definitions import infer_definitions
from tests.tools.install.manifests import OLD_DEFINITION


def test_a_definition_is_read_from_a_template_without_its_directives(tmp_path: Path) -> None:
    template = OLD_DEFINITION.replace("{name: carts.shop.example}", "\n  labels:\n    a: {{ .Values.a }}")
    (tmp_path / "crd.yaml.j2").write_text("{{- if .Values.crds }}" + template + "{{- end }}\n")
    (definition,) = infer_definitions(tmp_path)
    assert (definition["metadata"], "validation" in definition["spec"]) == ({"name": "carts.shop.example"}, True)


@pytest.mark.parametrize(
    "resource",
    [
        '"shop.example", "v2", "shoppingcarts"',
        '"shop.example/v2", "shoppingcarts"',
        'plural="shoppingcarts", group=names.GROUP, version="v2"',
    ],
)
def test_the_handlers_of_kopf_name_the_resource_and_a_sample_its_kind(tmp_path: Path, resource: str) -> None:
    handlers = f'@kopf.on.create({resource})\n@kopf.on.event("networking.k8s.io", "v1", "ingresses")\ndef f(): ...\n'
    (tmp_path / "main.py").write_text(handlers)
    (tmp_path / "names.py").write_text('GROUP = "shop.example"\n')
    (tmp_path / "README.md").write_text("kind: Secret\nkind: ShoppingCart\n")
    ((name, spec),) = ((each["metadata"]["name"], each["spec"]) for each in infer_definitions(tmp_path))
    assert (name, spec["names"]["kind"], spec["versions"][0]["name"]) == (
        "shoppingcarts.shop.example",
        "ShoppingCart",
        "v2",
    )


@pytest.mark.filterwarnings("error")
def test_odd_files_beside_the_handlers_do_no_harm(tmp_path: Path) -> None:
    handler = '@kopf.on.create("shop.example", "v1", "carts")\ndef f(): return "\\d"\n'
    (tmp_path / "main.py").write_text(handler)
    (tmp_path / "chained.py").write_text("a" + ".b()" * 400)
    (tmp_path / "generated.py").write_text("a = 1" + " + 1" * 100_000)
    (tmp_path / "notes.yaml").write_text("# kind: CustomResourceDefinition\n{apiVersion: v1, kind: A, objects: 3}")
    assert [each["metadata"]["name"] for each in infer_definitions(tmp_path)] == ["carts.shop.example"]
