"""What `minik8s sweep` finds in a repository."""

import json
import shutil
from pathlib import Path

import pytest

from minik8s.tools.install.chart_dependencies import downloaded_dependencies
from minik8s.tools.install.errors import InstallError
from minik8s.tools.install.image_command import interpreted_command, module_folders
from minik8s.tools.install.manifest_discovery import find_manifests, find_other_manifests
from minik8s.tools.install.manifest_lookup import granted_rules
from minik8s.tools.install.manifest_rendering import render, render_installation
from minik8s.tools.install.program_discovery import find_program
from minik8s.tools.install.sample_candidates import sample_candidates
from minik8s.tools.install.sample_discovery import find_sample
from minik8s.tools.install.stand_ins import operator_deployment
from tests.tools.install import greeter
from tests.tools.install.manifests import OLD_DEFINITION, write_bundle
from tests.tools.install.shell_scripts import write_program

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


def write_files(files: dict[str, str]) -> None:
    for name, text in files.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(text)


def of_kinds(*kinds: str) -> str:
    return "\n".join(json.dumps(each) for each in DOCUMENTS if each["kind"] in kinds)


@pytest.mark.long
def test_other_manifests_are_those_that_are_no_part_of_the_first_ones(root: Path) -> None:
    first = find_manifests(root).paths
    assert not [*find_other_manifests(root, first)]
    text = of_kinds("CustomResourceDefinition", "ServiceAccount", "Deployment")
    write_files({"deploy/all.yaml": text, "ops/all.yaml": text})
    assert [each.paths for each in find_other_manifests(root, first)] == [[Path("deploy")], [Path("ops/all.yaml")]]


def test_plain_manifests_are_collected_from_anywhere_without_samples_and_variants(root: Path) -> None:
    shutil.rmtree("config")
    files = {
        "ops/operator.yaml": of_kinds("Deployment"),
        "ops/sample.yaml": GREETING % ("{name: a}", "{}"),
        "ops/rbac/account.yaml": of_kinds("ServiceAccount"),
        "ops/rbac/roles.yaml": of_kinds("ClusterRole"),
        "ops/rbac/variant.yaml": of_kinds("ClusterRole"),
        "schema/greeting.yaml": of_kinds("CustomResourceDefinition"),
    }
    write_files(files)
    assert {*map(str, find_manifests(root).paths)} == files.keys() - {"ops/sample.yaml", "ops/rbac/variant.yaml"}
    shutil.rmtree("ops")
    assert find_manifests(root).paths == [Path("schema/greeting.yaml")]


@pytest.mark.parametrize(
    ("files", "command"),
    [
        (
            {"Dockerfile": 'FROM a\nENV MORE="-A -v"\nCOPY src /op\nCMD kopf run $MORE \\\n /op/main.py'},
            "kopf run -A -v src/main.py",
        ),
        (
            {"Dockerfile": 'FROM a\nWORKDIR /op\nCOPY src .\nCMD ["uv", "run", "--frozen", "kopf", "run", "main.py"]'},
            "kopf run src/main.py",
        ),
        (
            {
                "Dockerfile": "FROM a\nCOPY . /op\nCMD /op/go.sh",
                "go.sh": "set -e\nexec kopf run -n ${NS:-a} /op/src/main.py",
            },
            "kopf run -n a src/main.py",
        ),
        (
            {
                "Dockerfile": "FROM a\nCOPY . /op\nCMD /op/go.sh",
                "go.sh": "NS=$(cat /var/run/secrets/kubernetes.io/serviceaccount/namespace)\nexport LOG='full'\n"
                "if [ $CI ]; then\n  LOG=json\nfi\nkopf run /op/src/main.py --namespace=${NS} --log-format $LOG",
            },
            "kopf run src/main.py --namespace=$(MINIK8S_POD_NAMESPACE) --log-format full",
        ),
        (
            {"Dockerfile": 'FROM a\nCOPY src /op\nCMD kopf run -n "$WATCHED" --peering=$PEERING /op/main.py'},
            "kopf run -n $(MINIK8S_POD_NAMESPACE) src/main.py",
        ),
        ({"Dockerfile": "FROM a\nCOPY src /op\nCMD DATA=/op/data kopf run /op/main.py"}, "kopf run src/main.py"),
        ({"Dockerfile": "FROM a\nCOPY src /op\nCMD tini -g -- kopf run /op/main.py"}, "kopf run src/main.py"),
        ({"Dockerfile": 'FROM a\nCMD ["/usr/libexec/s2i/run"]'}, "kopf run src/main.py --all-namespaces"),
        (
            {"Dockerfile": 'FROM a\nCMD ["greet"]', "pyproject.toml": '[project.scripts]\ngreet = "a:main"'},
            ".venv/bin/greet",
        ),
        (
            {
                "op/Dockerfile": 'FROM a\nCOPY . /app/\nWORKDIR /app\nCMD ["-m", "kopf", "run", "start.py"]',
                "op/requirements.txt": "",
                "op/start.py": "",
            },
            ".venv/bin/python -m kopf run op/start.py",
        ),
    ],
    ids=[
        "shell form",
        "working directory",
        "script",
        "assignments",
        "unset",
        "variable",
        "flags of an init process",
        "only handlers",
        "package",
        "own folder",
    ],
)
def test_the_command_of_a_python_operator_is_found(
    root: Path, monkeypatch: pytest.MonkeyPatch, files: dict[str, str], command: str
) -> None:
    shutil.rmtree("bin")
    write_files({"src/main.py": "@kopf.on.create('a')\ndef a(): ...", "tools/kopf": "", ".venv/bin/greet": "", **files})
    for name in ("tools/kopf", ".venv/bin/greet", ".venv/bin/python"):
        Path(name).touch()
        Path(name).chmod(0o755)
    monkeypatch.setenv("PATH", "tools")
    assert " ".join(find_program(root, [])) == command


def test_readme_sample_comes_with_its_referenced_secret_and_ranks_before_a_scaffold(root: Path) -> None:
    secret = "apiVersion: v1\nkind: Secret\nmetadata: {name: word}\n"
    write_files(
        {
            "config/samples/v1_greeting.yaml": GREETING % ("{name: scaffold}", "{foo: bar}"),
            "README.md": f"```\n{GREETING % ('{name: real, namespace: mine}', '{secretName: word}')}```",
            "hack/secret.yaml": secret,
        }
    )
    first, second = sample_candidates(root, DOCUMENTS, {("example.com", "Greeting")})
    assert (str(first.source), [each["metadata"] for each in first.objects]) == (
        "README.md:3",
        [{"name": "word"}, {"name": "real"}],
    )
    assert [each["spec"] for each in second.objects] == [{}]


def test_a_package_in_a_folder_of_the_repository_is_found_by_its_module(root: Path) -> None:
    write_files({"src/shop/handlers.py": ""})
    assert module_folders(root, ["kopf", "run", "-m", "shop.handlers", "-m", "installed"]) == ["src"]
    assert not module_folders(root, ["bin/manager", "-m", "shop"])


def test_an_old_operator_sdk_project_is_discovered_and_its_entrypoint_script_is_not_the_program(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    write_files(
        {
            "Gopkg.toml": "",
            "cmd/manager/main.go": "",
            "build/Dockerfile": 'FROM a\nCOPY build/bin /usr/local/bin\nENTRYPOINT ["/usr/local/bin/entrypoint"]\n',
            "build/bin/entrypoint": "#!/bin/sh\nexec ${OPERATOR}\n",
            "deploy/operator.json": json.dumps(operator_deployment("default")[2]),
            "deploy/crds/cart_crd.yaml": OLD_DEFINITION,
            "deploy/crds/cart_cr.yaml": "apiVersion: shop.example/v1alpha1\nkind: Cart\nmetadata: {name: a}\nspec: {}",
        }
    )
    Path("build/bin/entrypoint").chmod(0o755)
    paths, documents = find_manifests(Path())
    assert paths == [Path("deploy/crds/cart_crd.yaml"), Path("deploy")]
    assert find_sample(Path(), documents) == Path("deploy/crds/cart_cr.yaml")
    with pytest.raises(InstallError, match=r"go build -o bin/manager \./cmd/manager"):
        find_program(Path(), documents)


def test_a_go_project_in_a_subfolder_is_discovered(root: Path) -> None:
    write_files({"shop/go.mod": "", "shop/cmd/main.go": ""})
    shutil.move("config", "shop")
    shutil.rmtree("bin")
    paths, documents = find_manifests(root)
    assert (paths, find_sample(root, documents)) == ([Path("shop/config/default")], Path("shop/config/samples"))
    with pytest.raises(InstallError, match=r"`go build -C shop -o bin/manager \./cmd`"):
        find_program(root, documents)
    write_files({"shop/bin/greeter": "\x7fELF"})
    Path("shop/bin/greeter").chmod(0o755)
    assert find_program(root, documents) == ["shop/bin/greeter"]


def test_a_folder_whose_manifests_name_each_other_is_a_sample_with_its_namespace(root: Path) -> None:
    greeting = GREETING % ("{name: whole}", "{textRef: {namespace: words, name: text}}")
    text = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: text, namespace: words}\n"
    write_files({"demo/a.yaml": greeting, "demo/b.yaml": text})
    write_files(
        {"variants/a.yaml": greeting, "variants/b.yaml": text, "variants/c.yaml": greeting.replace("whole", "c")}
    )
    (whole,) = (
        each
        for each in sample_candidates(root, DOCUMENTS, {("example.com", "Greeting")})
        if not each.is_conventional and each.source.path.is_dir()
    )
    assert whole.source.path == Path("demo")
    expected = [{"name": "words"}, {"name": "text", "namespace": "words"}, {"name": "whole"}]
    assert [each["metadata"] for each in whole.objects] == expected


@pytest.mark.parametrize(("is_global", "role", "watched"), [(True, "ClusterRole", ""), (False, "Role", "default")])
def test_a_bundle_for_olm_is_another_way_to_install_but_the_templates_of_an_operand_are_not(
    root: Path, is_global: bool, role: str, watched: str
) -> None:
    first, deployment = find_manifests(root).paths, operator_deployment("default")[-1]
    rules = [{"apiGroups": ["example.com"], "resources": ["*"], "verbs": ["*"]}]
    strategy = {
        "deployments": [{"name": "shipped", "spec": deployment["spec"]}],
        "permissions": [{"serviceAccountName": "operator", "rules": rules}],
    }
    spec = {"install": {"spec": strategy}, "installModes": [{"type": "AllNamespaces", "supported": is_global}]}
    version = {"apiVersion": "operators.coreos.com/v1alpha1", "kind": "ClusterServiceVersion", "spec": spec}
    write_files(
        {
            "bundle/manifests/a.yaml": json.dumps(version | {"metadata": {"name": "a"}}),
            "bundle/manifests/crd.yaml": of_kinds("CustomResourceDefinition"),
            "base/app.yaml": json.dumps(deployment | {"metadata": {"name": "app"}}),
        }
    )
    ((paths, documents),) = find_other_manifests(root, first)
    assert paths == [Path("bundle/manifests")]
    assert [each["kind"] for each in documents[-4:]] == ["ServiceAccount", role, f"{role}Binding", "Deployment"]
    assert granted_rules(documents, "operator") == rules
    assert documents[-1]["spec"]["template"]["metadata"]["annotations"]["olm.targetNamespaces"] == watched


def test_plain_manifests_are_preferred_to_a_bundle_in_a_usual_folder(tmp_path: Path) -> None:
    for name in ("manifests", "install"):
        (tmp_path / name).mkdir()
    write_bundle(tmp_path / "manifests/a.json")
    assert find_manifests(tmp_path).paths == [tmp_path / "manifests"]
    (tmp_path / "install/a.json").write_text("\n".join(map(json.dumps, operator_deployment("default"))))
    assert find_manifests(tmp_path).paths == [tmp_path / "install"]


@pytest.mark.long
@pytest.mark.parametrize(
    ("listed", "expected"),
    [
        (
            "resources: [../rbac/role.yaml, ../manager/a.yaml, gone.yaml, ../../../outside.yaml]",
            "config/manager/a.yaml",
        ),
        ("bases: [../rbac, ../manager, ../default, ../samples/a.yaml]", "config/manager"),
    ],
    ids=["files", "folders"],
)
def test_a_kustomization_in_an_old_syntax_is_replaced_by_the_resources_that_it_lists(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, listed: str, expected: str
) -> None:
    (tmp_path / "project").mkdir()
    monkeypatch.chdir(tmp_path / "project")
    _, binding, deployment = operator_deployment("default")
    del deployment["spec"]["template"]["spec"]["serviceAccountName"]
    write_files(
        {
            "../outside.yaml": json.dumps(binding | {"metadata": {"name": "outside"}}),
            "config/crds/cart.yaml": OLD_DEFINITION,
            "config/default/kustomization.yaml": f"{listed}\npatches: [image.yaml]",
            "config/manager/kustomization.yaml": "resources: [a.yaml]",
            "config/manager/a.yaml": json.dumps(deployment),
            "config/rbac/kustomization.yaml": "resources: [role.yaml]\npatches: [rules.yaml]",
            "config/rbac/role.yaml": json.dumps(binding),
            "config/samples/a.yaml": GREETING % ("{name: a}", "{}"),
        }
    )
    problems: list[str] = []
    paths, _ = find_manifests(Path(), problems.append)
    assert [*map(str, paths)] == ["config/crds/cart.yaml", "config/rbac/role.yaml", expected]
    assert "config/default" in problems[0]


def test_a_kustomization_in_another_place_is_built_and_gets_the_roles_of_another_folder(root: Path) -> None:
    shutil.rmtree("config")
    account, binding, workload = operator_deployment("default")
    for folder, name, objects in (
        ("manifests/base/common", "operator.json", [account, workload]),
        ("manifests/rbac", "binding.json", [binding]),
    ):
        Path(folder).mkdir(parents=True)
        Path(folder, name).write_text("\n---\n".join(map(json.dumps, objects)))
    Path("manifests/base/common/kustomization.yaml").write_text("resources: [operator.json]")
    Path("manifests/base/kustomization.yaml").write_text("{namespace: shop, resources: [common]}")
    problems: list[str] = []
    paths, documents = find_manifests(root, problems.append)
    assert (paths, problems) == ([Path("manifests/base"), Path("manifests/rbac/binding.json")], [])
    assert {each["metadata"]["namespace"] for each in documents if each["kind"] == "Deployment"} == {"shop"}


def test_a_kustomization_without_the_operator_does_not_replace_its_manifests(root: Path) -> None:
    shutil.rmtree("config")
    objects = operator_deployment("default")
    write_files({"kube/operator.json": "\n---\n".join(map(json.dumps, objects))})
    write_files({"demo/web.json": json.dumps(objects[2] | {"metadata": {"name": "web"}})})
    write_files({"kustomization.yaml": "resources: [demo/web.json]"})
    assert find_manifests(root).paths == [Path("kube/operator.json")]


@pytest.mark.parametrize(
    ("words", "scope"),
    [
        ({"args": ["--namespace=shop"]}, []),
        ({"command": ["/usr/local/bin/start", "--namespace=shop"]}, []),
        ({"args": ["-v", "src/main.py"]}, ["--all-namespaces"]),
    ],
)
def test_a_guessed_command_watches_all_namespaces_unless_the_container_names_one(
    root: Path, words: dict[str, list[str]], scope: list[str]
) -> None:
    write_files({"src/main.py": "@kopf.on.create('a')\ndef a(): ..."})
    assert interpreted_command(root, {"name": "a", **words})[1:] == ["run", "src/main.py", *scope]


def test_command_is_taken_from_dockerfile_rather_than_dockerfile_controller(root: Path) -> None:
    write_files({"Dockerfile": "FROM a\nCOPY src /op\nCMD kopf run /op/main.py", "src/main.py": "", "run.py": ""})
    write_files({"Dockerfile.controller": "FROM a\nCOPY run.py /\nCMD python /run.py"})
    assert interpreted_command(root, {"name": "a"})[1:] == ["run", "src/main.py"]


@pytest.mark.parametrize("file", ["Chart.yaml", "requirements.yaml"])
def test_a_chart_is_rendered_with_its_local_dependencies_and_without_downloads(root: Path, file: str) -> None:
    shutil.rmtree("config")
    local, remote = (
        {"name": "common", "repository": "file://../shared"},
        {"name": "db", "repository": "oci://x.invalid"},
    )
    needed = json.dumps({"name": "shop", "version": "1.0.0", "dependencies": [local, local | {"alias": "b"}, remote]})
    write_files({"chart/Chart.yaml": "{name: shop, version: 1.0.0}", "shared/Chart.yaml": "name: common"})
    write_files({f"chart/{file}": needed})
    workload = json.dumps(operator_deployment("default")[2])
    is_complete = f"[ -f $3/charts/shared/Chart.yaml ] && ! grep -q oci: $3/{file}"
    write_program(root / "bin/helm", f"[ $1 = template ] || exit 0; {is_complete} && echo '{workload}'")
    chart = Path("chart")
    assert find_manifests(root).paths == [chart]
    assert (downloaded_dependencies(chart), (chart / file).read_text()) == (["db"], needed)
    with pytest.raises(InstallError):  # Only a sweep reports what it has left out.
        render_installation(chart)
    write_program(root / "bin/helm", "exit 1")
    with pytest.raises(InstallError, match="lacks db: run `helm dependency build chart`"):
        render_installation(chart, may_omit_downloads=True)


def test_of_the_manifests_of_several_releases_the_newest_are_found(root: Path) -> None:
    shutil.rmtree("config")
    text = "\n---\n".join(map(json.dumps, operator_deployment("default")))
    write_files({f"releases/v{version}/operator.json": text for version in ("0.10.0", "0.80", "0.80.1", "0.9.0")})
    assert find_manifests(root).paths == [Path("releases/v0.80.1/operator.json")]


@pytest.mark.parametrize(
    ("package", "imported", "folders"),
    [("shop", "shop.carts", ["src"]), ("shop", "src.shop", ["."]), ("shop", "carts", []), ("operator", "operator", [])],
    ids=["own package", "part of a namespace package", "inner package", "name of a standard module"],
)
def test_a_script_can_import_the_package_that_contains_it(
    root: Path, package: str, imported: str, folders: list[str]
) -> None:
    script = f"src/{package}/carts/handlers.py"
    write_files(
        {f"src/{package}/__init__.py": "", f"src/{package}/carts/__init__.py": "", script: f"import {imported}"}
    )
    assert module_folders(root, ["kopf", "run", script, "missing.py"]) == folders


@pytest.mark.parametrize(("archive", "missing"), [("db-1.0.0.tgz", []), ("db.tgz", []), ("dbx.tgz", ["db"])])
def test_a_dependency_may_be_an_archive_in_the_chart(root: Path, archive: str, missing: list[str]) -> None:
    write_files({"chart/Chart.yaml": "dependencies: [{name: db}]", f"chart/charts/{archive}": ""})
    assert downloaded_dependencies(root / "chart") == missing
