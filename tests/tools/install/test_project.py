"""Reading an operator's manifests before any cluster starts."""

import json
import sys
from pathlib import Path

import pytest

from minik8s.tools.install.project import load_installation
from minik8s.tools.install.stand_ins import operator_deployment
from tests.tools.install.manifests import write_bundle


def test_manifests_are_read_without_a_home_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def fail() -> Path:
        raise RuntimeError("Could not determine home directory.")

    monkeypatch.delenv("XDG_DATA_HOME", raising=False)
    monkeypatch.setattr(Path, "home", fail)
    manifest = tmp_path / "operator.json"
    manifest.write_text("\n".join(map(json.dumps, operator_deployment("default"))))
    assert [each.workload for each in load_installation([manifest], [[sys.executable]]).containers] == ["operator"]


def test_a_program_replaces_the_deployment_of_a_bundle_and_gets_the_bundles_own_account(tmp_path: Path) -> None:
    plan = load_installation([write_bundle(tmp_path / "bundle.json")], [[sys.executable]])
    assert [each.workload for each in plan.containers] == ["shipped"]
    (account,) = (each for each in plan.documents if each["kind"] == "ServiceAccount")
    assert account["automountServiceAccountToken"] is False


def test_a_bundle_is_applied_as_it_is_without_a_program(tmp_path: Path) -> None:
    plan = load_installation([write_bundle(tmp_path / "bundle.json")], [])
    assert [each["kind"] for each in plan.documents] == ["ServiceAccount", "ClusterServiceVersion"]


def test_a_bundle_adds_neither_a_deployment_nor_roles_to_manifests_with_a_deployment(tmp_path: Path) -> None:
    manifest = tmp_path / "operator.json"
    manifest.write_text(json.dumps(operator_deployment("default")[-1]))
    plan = load_installation([write_bundle(tmp_path / "bundle.json"), manifest], [[sys.executable]])
    assert [each["kind"] for each in plan.documents] == ["ServiceAccount", "ClusterServiceVersion", "Deployment"]


@pytest.mark.parametrize("image", ["ko://shop.example/operator/cmd/main", "shop.example/operator/cmd/main", "main"])
def test_a_program_that_ko_builds_finds_its_static_files(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, image: str
) -> None:
    monkeypatch.chdir(tmp_path)
    (data := tmp_path / "cmd/main/kodata").mkdir(parents=True)
    documents = operator_deployment("default")
    documents[2]["spec"]["template"]["spec"]["containers"][0]["image"] = image
    (manifest := Path("operator.json")).write_text("\n".join(map(json.dumps, documents)))
    (container,) = load_installation([manifest], [[sys.executable]]).containers
    assert (container.image and container.image.variables) == ({"KO_DATA_PATH": str(data)} if "/" in image else None)
