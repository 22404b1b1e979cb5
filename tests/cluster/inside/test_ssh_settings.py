"""Which files ssh checks the owner of."""

from pathlib import Path

from minik8s.cluster.inside.ssh_settings import find_included_files


def test_includes_are_followed_through_patterns_links_and_circles(tmp_path: Path) -> None:
    parts = tmp_path / "ssh_config.d"
    parts.mkdir()
    (tmp_path / "ssh_config").write_text(f"# Include unused\nInclude {parts}/*.conf\n")
    (parts / "50-vendor.conf").write_text('Match final all\n\tinclude = "link" missing # unused\n')
    (tmp_path / "link").symlink_to("policy")
    (tmp_path / "policy").write_text("Include policy\n")
    (tmp_path / "unused").touch()
    assert find_included_files(tmp_path / "ssh_config") == {parts / "50-vendor.conf", tmp_path / "policy"}


def test_machine_without_ssh_has_none(tmp_path: Path) -> None:
    assert not find_included_files(tmp_path / "ssh_config")
