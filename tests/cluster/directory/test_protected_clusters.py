"""Which directories count as those of the user's own clusters."""

from pathlib import Path

import pytest

from minik8s.cluster.directory import protected_clusters


def test_cluster_is_protected_if_a_link_leads_to_it(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    (tmp_path / "home").symlink_to(tmp_path / "disk")
    monkeypatch.setenv(protected_clusters.VARIABLE, protected_clusters.variable_value([tmp_path / "home/shop"]))
    assert protected_clusters.is_protected(tmp_path / "home/shop")
    assert not protected_clusters.is_protected(tmp_path / "home/test")
