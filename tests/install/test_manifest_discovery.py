"""What `minik8s sweep` finds in a repository."""

import shutil
from pathlib import Path

import pytest

from minik8s.install.errors import InstallError
from minik8s.install.manifest_discovery import find_manifests, find_program, find_sample
from minik8s.install.manifest_rendering import render
from tests.install import greeter

DOCUMENTS = render(greeter.MANIFESTS)
GREETING = "apiVersion: example.com/v1\nkind: Greeting\nmetadata: %s\nspec: %s\n"


@pytest.fixture
def root(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.chdir(shutil.copytree(greeter.ROOT, tmp_path / "project"))
    return Path()


def test_manifests_sample_and_binary_of_a_kubebuilder_project_are_discovered(root: Path) -> None:
    shutil.copy("bin/manager", "bin/controller-gen")
    paths, documents = find_manifests(root)
    assert paths == [Path("config/default")]
    assert find_sample(root, documents) == Path("config/samples")
    assert find_program(root, documents) == ["bin/manager"]


def test_sample_discovery_skips_placeholders_and_samples_for_other_namespaces(root: Path) -> None:
    Path("config/samples/v1_greeting.yaml").write_text(GREETING % ("{name: a}", "{foo: bar}"))
    Path("examples").mkdir()
    Path("examples/a.yaml").write_text(GREETING % ("{name: a}", "null"))
    Path("examples/b.yaml").write_text(GREETING % ("{name: a, namespace: b}", "{}"))
    with pytest.raises(InstallError, match="no sample of Greeting"):
        find_sample(root, DOCUMENTS)
    Path("examples/c.yaml").write_text(GREETING % ("{name: a}", "{to: the whole wide world}"))
    assert find_sample(root, DOCUMENTS) == Path("examples/c.yaml")


def test_missing_operator_binary_error_suggests_the_go_build_command(root: Path) -> None:
    Path("bin/manager").unlink()
    Path("cmd").mkdir()
    Path("cmd/main.go").touch()
    Path("go.mod").touch()
    with pytest.raises(InstallError, match=r"`go build -o bin/manager \./cmd`"):
        find_program(root, DOCUMENTS)


def test_operator_command_is_taken_from_the_dockerfile_entrypoint(root: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    Path("bin/manager").rename("bin/handlers")
    Path("Dockerfile").write_text(
        'FROM python\nENTRYPOINT ["/usr/bin/kopf", "run", "/app/bin/handlers"]\nCMD --verbose\n'
    )
    Path("tools").mkdir()
    Path("tools/kopf").touch(0o755)
    monkeypatch.setenv("PATH", "tools")
    assert find_program(root, DOCUMENTS) == ["kopf", "run", "bin/handlers"]


def test_error_lists_the_manifests_that_cannot_be_rendered(root: Path) -> None:
    shutil.rmtree("config")
    Path("deploy").mkdir()
    Path("deploy/web.yaml").write_text("a: [")
    with pytest.raises(InstallError, match=r"(?s)--install.*deploy/web\.yaml"):
        find_manifests(root)
