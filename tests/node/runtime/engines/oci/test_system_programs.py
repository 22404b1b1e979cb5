"""Which files of the machine the image `any` has."""

from pathlib import Path

import pytest

from minik8s.node.runtime.engines.oci.system_programs import SystemPrograms, select_paths


def test_directory_with_a_hidden_path_is_replaced_by_its_other_public_entries(tmp_path: Path) -> None:
    for name in ("bin", "share", "share/doc", "share/service", "share/service/home", "share/service/code"):
        (tmp_path / name).mkdir()
        (tmp_path / name).chmod(0o755)
    (tmp_path / "share/private").mkdir(mode=0o700)
    paths = select_paths([tmp_path / name for name in ("bin", "missing", "share")], [tmp_path / "share/service/home"])
    assert [str(path.relative_to(tmp_path)) for path in paths] == ["bin", "share/doc", "share/service/code"]


@pytest.mark.parametrize("is_home", [True, False], ids=["a home", "a cluster's data"])
def test_home_or_cluster_data_under_usr_share_is_not_mounted(
    is_home: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    place = next(path for path in Path("/usr/share").iterdir() if path.is_dir() and not path.is_symlink())
    monkeypatch.setenv("HOME", str(place) if is_home else "/")
    _, mounts = SystemPrograms("", [] if is_home else [place]).create_image(tmp_path, [], has_recursive_readonly=True)
    assert "/usr/bin" in [mount.host_path for mount in mounts]
    assert not any(place.is_relative_to(mount.host_path) for mount in mounts)
    assert all(mount.readonly and mount.recursive_read_only for mount in mounts)


def test_certificates_are_found_where_fedora_has_them(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    bundle = "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem"
    monkeypatch.setattr(Path, "is_file", lambda path: str(path) == bundle)
    image, _ = SystemPrograms("", []).create_image(tmp_path, [], has_recursive_readonly=True)
    assert f"SSL_CERT_FILE={bundle}" in image.config.env
