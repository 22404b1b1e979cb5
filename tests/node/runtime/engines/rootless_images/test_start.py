"""Links of an image lead nowhere else; tests/e2e/test_images.py runs containers."""

from pathlib import Path

import pytest

from minik8s.node.runtime.engines.rootless_images.start import _mount, resolve_in_root


@pytest.mark.parametrize(
    ("path", "found"),
    [
        pytest.param("/etc/hosts", "etc/hosts", id="plain"),
        pytest.param("/../../etc", "etc", id="above the root"),
        pytest.param("/var/run/secrets", "run/secrets", id="an absolute link"),
        pytest.param("/opt/up/x", "x", id="a link that climbs"),
        pytest.param("/loop/x", "loop/x", id="a loop"),
    ],
)
def test_symlinks_in_an_image_resolve_inside_the_rootfs(tmp_path: Path, path: str, found: str) -> None:
    for directory in ("var", "opt", "run"):
        (tmp_path / directory).mkdir()
    (tmp_path / "var/run").symlink_to("/run")
    (tmp_path / "opt/up").symlink_to("../../../..")
    (tmp_path / "loop").symlink_to("loop")
    assert resolve_in_root(tmp_path, path) == tmp_path / found


def test_failed_mount_names_its_target_as_text(tmp_path: Path) -> None:
    with pytest.raises(OSError, match="mount") as raised:
        _mount("", tmp_path / "Übung")
    assert raised.value.filename == f"mount {tmp_path}/Übung"
