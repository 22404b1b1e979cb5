"""docs/admission.md works from top to bottom in README's cluster, without root."""

from pathlib import Path

import pytest

from minik8s.cluster.directory.cluster import load_cluster
from minik8s.cluster.directory.record_files import list_cluster_names
from tests.e2e.harness import ROOT
from tests.e2e.reader import READER_MARKS, README_UP, Shell, run_checked, shell_of_nobody
from tests.helpers import tutorials
from tests.helpers.ports import free_port
from tests.helpers.waiting import wait_until

_WEBHOOK = "docs/examples/admission_webhook.py"

pytestmark = READER_MARKS


@pytest.mark.parametrize(("requested", "engine"), [("auto", "oci"), ("process", "process")])
def test_commands_print_what_the_page_shows(directory: Path, requested: str, engine: str) -> None:
    shell = shell_of_nobody(directory, {_WEBHOOK: (ROOT / _WEBHOOK).read_text()})
    port = str(free_port())
    try:
        run_checked(shell, f"{README_UP} --engine {requested}")
        for _, block, shown in tutorials.steps_of(ROOT / "docs/admission.md"):
            follow_step(shell, commands=block.replace("9443", port), shown=shown)
        data = directory / ".local/share/minik8s"
        assert list_cluster_names(data) == ["default"]
        cluster = load_cluster(data / "default")
        assert cluster
        assert cluster.engine == engine
    finally:
        shell('kill "$(cat webhook.pid)"; minik8s down --name default --delete')


def follow_step(shell: Shell, *, commands: str, shown: str) -> None:
    """Repeats the last command of a step with output, as a reader does if the cluster has not reacted yet."""
    if not shown:
        run_checked(shell, commands)
        return
    *preparation, request = commands.splitlines()
    outputs = [run_checked(shell, "\n".join(preparation))]

    def prints_what_is_shown() -> bool:
        outputs.append(shell(request))
        return not tutorials.missing_lines(shown.splitlines(), "\n".join(outputs))

    wait_until(prints_what_is_shown, lambda: f"{shown}, not {outputs[-1]}")
