"""How many clusters `minik8s sweep` may start."""

from pathlib import Path

from minik8s.cli.sweep_project import max_clusters_fitting_memory


def test_the_memory_limit_of_a_container_limits_the_clusters(tmp_path: Path) -> None:
    limit = tmp_path / "memory.max"
    of_machine = max_clusters_fitting_memory(limit)
    limit.write_text("max\n")
    assert max_clusters_fitting_memory(limit) == of_machine
    limit.write_text(f"{2**29}\n")
    assert max_clusters_fitting_memory(limit) == 1
