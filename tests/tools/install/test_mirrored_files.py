"""A sandbox has the machine's files, and mount points that the machine lacks."""

from pathlib import Path

from minik8s.tools.install.mirrored_files import mirror_host_directory


def test_host_directories_are_recreated_only_where_a_mount_point_is_missing(tmp_path):
    host, root = tmp_path / "host", tmp_path / "root"
    for name in ("usr/bin", "usr/lib", "run/user", "etc", "srv"):
        (host / name).mkdir(parents=True)
    (host / "run/socket").touch()
    (host / "bin").symlink_to("usr/bin")
    rooms = {"usr/lib": True, "run/secrets/here": True, "run/file": False, "new/deep": True, "new": True, "etc": True}
    mounted = dict(mirror_host_directory(host, root, {host / name: kind for name, kind in rooms.items()}))
    assert mounted == {host / name: root / name for name in ("usr", "run/user", "run/socket", "srv")}
    made = {str(path.relative_to(root)): path.is_dir() for path in root.rglob("*")}
    names = ("usr", "run", "run/user", "run/secrets", "run/secrets/here", "new", "new/deep", "etc", "srv", "bin")
    assert made == dict.fromkeys(names, True) | {"run/socket": False, "run/file": False, "bin": False}
    assert (root / "bin").readlink() == Path("usr/bin")
