"""What `minik8s restore` checks before it writes data."""

from pathlib import Path

import pytest
from click.testing import CliRunner

from minik8s.cli.restore import command


@pytest.mark.parametrize("name", ["My_Prod", "a/b", "..", ""])
def test_invalid_cluster_name_is_rejected_before_the_backup_is_read(name: str, tmp_path: Path) -> None:
    file, clusters = tmp_path / "a.backup", tmp_path / "clusters"
    file.write_text("not a backup")
    done = CliRunner().invoke(command, [str(file), "--name", name, "--data-dir", str(clusters)])
    assert done.exit_code == 1
    assert f"cluster name {name!r}: use up to 40 lower-case letters" in done.output
    assert not clusters.exists()
