"""`kubectl auth reconcile` as a user meets it. Texts are those of stock kubectl."""

import json
from pathlib import Path

import pytest

from tests.kubectl.server import RBAC, Server, run

PLACE = f"/apis/{RBAC}/v1/namespaces/q"
RULES = [{"apiGroups": [""], "resources": ["pods"], "verbs": ["get"]}]
TO_R = {"apiGroup": RBAC, "kind": "Role", "name": "r"}


def reconcile(server: Server, tmp_path: Path, *documents: object, flags: str = "") -> int:
    file = tmp_path / "policy.json"
    file.write_text("\n".join(map(json.dumps, documents)))
    return run(server, "auth", "reconcile", f"-f={file}", *flags.split())


def made(kind: str, name: str, namespace: str = "q", version: str = f"{RBAC}/v1", **more: object) -> dict[str, object]:
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name, "namespace": namespace}, **more}


def test_missing_role_is_created_with_its_namespace(server: Server, tmp_path: Path, capsys: pytest.CaptureFixture[str]):
    policy = (
        made("Role", "r", rules=RULES),
        made("ConfigMap", "c", version="v1"),
        made("RoleBinding", "b", roleRef=TO_R),
    )
    server.objects.clear()
    assert reconcile(server, tmp_path, *policy, flags="--dry-run=client -o name") == 0
    assert capsys.readouterr().out == f"role.{RBAC}/r\nrolebinding.{RBAC}/b\n"
    assert not server.objects
    assert reconcile(server, tmp_path, *policy) == 0
    output = capsys.readouterr()
    assert output.out == f"role.{RBAC}/r reconciled\nrolebinding.{RBAC}/b reconciled\n"
    assert output.err.startswith(
        "\treconciliation required create\n\tmissing rules added:\n\t\t{Verbs:[get] APIGroups:[]"
    )
    assert set(server.objects) == {"/api/v1/namespaces/q", f"{PLACE}/roles/r", f"{PLACE}/rolebindings/b"}
    assert reconcile(server, tmp_path, *policy) == 0
    assert capsys.readouterr().err == ""


def test_role_binding_is_recreated_when_its_role_ref_changes(
    server: Server, tmp_path: Path, capsys: pytest.CaptureFixture[str]
):
    old = made("RoleBinding", "b", roleRef=TO_R | {"name": "z"})
    server.objects[f"{PLACE}/rolebindings/b"] = old | {"metadata": {"name": "b", "namespace": "q", "uid": "u"}}
    reconcile(server, tmp_path, made("RoleBinding", "b", roleRef=TO_R))
    assert capsys.readouterr().err == "\treconciliation required recreate\n"
    assert server.objects[f"{PLACE}/rolebindings/b"]["roleRef"]["name"] == "r"


@pytest.mark.parametrize(
    ("document", "flags", "why"),
    [
        (made("Role", "r", ""), "", "resource name may not be empty"),
        (
            made("Role", "r"),
            "-n other",
            'the namespace from the provided object "q" does not match the namespace "other"',
        ),
        (made("Role", "r"), "extra", "no arguments are allowed"),
        (made("Role", "r"), "--dry-run=server", "--dry-run=server for command reconcile is not supported yet"),
        (made("Role", "r", version=f"{RBAC}/v1beta1"), "", f"only {RBAC}/v1 is supported: not *v1beta1.Role"),
        (made("Foo", "r", version="x.io/v1"), "", 'no kind "Foo" is registered for version "x.io/v1" in scheme'),
    ],
)
def test_unsupported_objects_are_rejected(
    server: Server, tmp_path: Path, capsys: pytest.CaptureFixture[str], document: object, flags: str, why: str
):
    server.objects.clear()
    assert reconcile(server, tmp_path, document, flags=flags) == 1
    assert why in capsys.readouterr().err
    assert not server.objects
