"""Which ids a user's own namespace has."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from minik8s.kit.rootless.id_mappings import Span, add_sbin_to_path, id_ranges
from tests.helpers.namespaces import needs_user_namespaces


@pytest.mark.parametrize(
    ("grants", "found"),
    [
        pytest.param("", [], id="none"),
        pytest.param("anna:100000:65536\n", [(1, 100000, 65536)], id="by name"),
        pytest.param("1000:100000:65536\n", [(1, 100000, 65536)], id="by number"),
        pytest.param("otto:100000:65536\n", [], id="somebody else's"),
        pytest.param("anna:5:2\nanna:900:3", [(1, 5, 2), (3, 900, 3)], id="two ranges follow each other"),
        pytest.param("anna:5:9\nanna:7:3", [(1, 5, 9)], id="nobody is there twice"),
        pytest.param("anna:990:20", [], id="nor is the user"),
        pytest.param("anna:x:1\nanna:1\n\nanna:1:0", [], id="damaged"),
    ],
)
def test_user_maps_to_uid_0_and_subuid_ranges_map_to_the_following_ids(grants: str, found: list[Span]) -> None:
    assert list(id_ranges(1000, grants, {"anna", "1000"})) == [(0, 1000, 1), *found]


@pytest.mark.parametrize(("path", "start"), [("/opt/bin", "/opt/bin"), ("", os.defpath)], ids=["set", "empty"])
def test_sbin_is_added_once_and_not_the_working_directory(
    monkeypatch: pytest.MonkeyPatch, path: str, start: str
) -> None:
    monkeypatch.setenv("PATH", path)
    add_sbin_to_path()
    add_sbin_to_path()
    assert os.environ["PATH"] == f"{start}:/usr/local/sbin:/usr/sbin:/sbin"


@needs_user_namespaces
def test_user_has_one_id_and_learns_why_if_the_installed_uidmap_fails(tmp_path: Path) -> None:
    for name in ("newuidmap", "newgidmap"):
        (tmp_path / name).write_text("#!/bin/sh\necho not setuid >&2; exit 1\n")
        (tmp_path / name).chmod(0o755)
    (tmp_path / "ranges").write_text("1000:100000:65536\n")
    script = f"""
from pathlib import Path
from minik8s.kit.rootless import id_mappings, run_as_namespace_root
id_mappings._GRANTS.update(uid=Path("{tmp_path}/ranges"), gid=Path("{tmp_path}/ranges"))
print(run_as_namespace_root.run(["true"]), id_mappings.has_only_root(), id_mappings.root_only_remedy())
"""
    as_user = ["unshare", "--map-user=1000", "--map-group=1000", sys.executable, "-c", script]
    output = subprocess.check_output(as_user, env=os.environ | {"PATH": f"{tmp_path}:{os.defpath}"}, text=True)
    assert output.startswith("0 True The package uidmap is installed, but fails (newuidmap: not setuid)")
