"""Kustomizations that cannot be built say why. What others become is compared with the real kubectl's."""

from pathlib import Path

import pytest

from minik8s.kubectl.connection.errors import CommandError
from minik8s.kubectl.kustomize.build import build


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (None, "unable to find one of 'kustomization.yaml', 'kustomization.yml' or 'Kustomization'"),
        ("resources: [.]", "cycle detected"),
        ("resources: [missing.yaml]", "does not exist"),
        ("replacements: []", "does not support: replacements"),
        ("[a]", "it is not an object"),
        ("configMapGenerator: [{literals: [a=b]}]", "a field is missing"),
        ("configMapGenerator: [{name: a, files: [nope]}]", "No such file"),
        ("configMapGenerator: [{name: a, files: [/etc/passwd]}]", "security; file '/etc/passwd' is not in or below"),
        ("resources: [../other.yaml]", "is not in or below"),
        ("resources: [5]", "wrong type"),
        ("kind: Component", "list a directory in `components` if its kind is Component"),
        ("configMapGenerator: [{name: a, behavior: merge}]", "ConfigMap a does not exist; cannot merge or replace"),
        ("configMapGenerator: [{name: a}, {name: a}]", "ConfigMap a exists; cannot create"),
        ("patches: [{patch: '{apiVersion: v1, kind: Pod, metadata: {name: a}}'}]", "no matches for the patch of Pod a"),
        ("patches: [{target: {kind: Pod}, patch: '[{op: remove, path: /a}]'}]", "unable to parse SM or JSON patch"),
    ],
)
def test_invalid_kustomization_is_reported(tmp_path: Path, text: str | None, expected: str):
    if text is not None:
        (tmp_path / "kustomization.yaml").write_text(text)
    with pytest.raises(CommandError) as raised:
        build(str(tmp_path))
    assert expected in str(raised.value)


def test_kustomize_reads_files_in_any_encoding_and_line_ending(tmp_path: Path):
    generator = "{name: a, envs: [e.env], files: [f], literals: [L='l\"], options: {disableNameSuffixHash: true}}"
    (tmp_path / "kustomization.yaml").write_text(
        f"resources: [r.yaml]\npatches: [{{path: p.yaml}}]\nconfigMapGenerator: [{generator}]", "utf-16"
    )
    service = "apiVersion: v1\rkind: Service\rmetadata:\r  name: "
    (tmp_path / "r.yaml").write_text(f"{service}a\r---\r{service}b\r", newline="")
    (tmp_path / "p.yaml").write_text(f"{service}b\r  labels: {{c: d}}\r", "utf-16", newline="")
    (tmp_path / "e.env").write_text("E=e\n", "utf-8-sig")
    (tmp_path / "f").write_bytes(b"\xff")
    config, first, second = build(str(tmp_path))
    assert config["data"] == {"E": "e", "L": "'l\""}
    assert config["binaryData"] == {"f": "/w=="}
    assert [first["metadata"], second["metadata"]] == [{"name": "a"}, {"name": "b", "labels": {"c": "d"}}]


def test_component_modifies_the_resources_of_the_kustomization_that_includes_it(tmp_path: Path):
    generated = "generatorOptions: {disableNameSuffixHash: true}\nconfigMapGenerator: "
    own = {
        "base": ("namePrefix: p-", "[{name: a, literals: [x=1, y=1]}, {name: b, literals: [x=1]}]"),
        "component": (
            "kind: Component\nlabels: [{pairs: {c: d}}]",
            "[{name: a, behavior: merge, literals: [y=2]}]",
        ),
        "top": (
            "resources: [../base]\ncomponents: [../component]",
            "[{name: b, behavior: replace, literals: [z=3]}]",
        ),
    }
    files = {name: f"{fields}\n{generated}{generators}" for name, (fields, generators) in own.items()}
    for name, text in files.items():
        (tmp_path / name).mkdir()
        (tmp_path / name / "kustomization.yaml").write_text(text)
    built = {document["metadata"]["name"]: document for document in build(str(tmp_path / "top"))}
    assert {name: document["data"] for name, document in built.items()} == {
        "p-a": {"x": "1", "y": "2"},
        "p-b": {"z": "3"},
    }
    assert all(document["metadata"]["labels"] == {"c": "d"} for document in built.values())


def test_generators_distinguish_objects_by_their_namespaces(tmp_path: Path):
    own = {
        "base": "namespace: prod\nconfigMapGenerator: [{name: a, literals: [x=1]}]",
        "top": "resources: [../base]\nconfigMapGenerator: [{name: a, behavior: merge, literals: [y=2]}, "
        "{name: b, namespace: other}, {name: b}]",
    }
    for name, text in own.items():
        (tmp_path / name).mkdir()
        (tmp_path / name / "kustomization.yaml").write_text(
            f"{text}\ngeneratorOptions: {{disableNameSuffixHash: true}}"
        )
    built = [(each["metadata"], each.get("data")) for each in build(str(tmp_path / "top"))]
    assert built == [
        ({"name": "b", "namespace": "other"}, None),
        ({"name": "a", "namespace": "prod"}, {"x": "1", "y": "2"}),
        ({"name": "b"}, None),
    ]


def test_kinds_without_an_order_are_sorted_by_their_group(tmp_path: Path):
    (tmp_path / "kustomization.yaml").write_text("resources: [r.yaml]")
    kinds = {
        "Pod": "v1",
        "Job": "batch/v1",
        "Ingress": "networking.k8s.io/v1",
        "HorizontalPodAutoscaler": "autoscaling/v2",
    }
    objects = [f"apiVersion: {version}\nkind: {kind}\nmetadata: {{name: a}}\n" for kind, version in kinds.items()]
    (tmp_path / "r.yaml").write_text("---\n".join(objects))
    assert [each["kind"] for each in build(str(tmp_path))] == ["HorizontalPodAutoscaler", "Job", "Ingress", "Pod"]
