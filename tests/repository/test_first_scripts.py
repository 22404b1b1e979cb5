"""That the scripts find their Python, what `scripts/up` advises, and whether the checks of `scripts/demo` can fail."""

import runpy
import shutil
import subprocess
from pathlib import Path

import pytest

SCRIPTS = Path(__file__).parents[2] / "scripts"


@pytest.mark.parametrize("is_on_path", [False, True])
def test_up_says_how_to_get_the_command_that_it_advises(tmp_path: Path, is_on_path: bool) -> None:
    shutil.copytree(SCRIPTS, tmp_path / "scripts")
    programs = tmp_path / ".venv/bin"
    programs.mkdir(parents=True)
    for program in (tmp_path / "scripts/setup", programs / "minik8s"):
        program.touch()
        program.chmod(0o755)
        program.write_text("#!/bin/sh\n")
    environment = {"HOME": str(tmp_path), "PATH": f"{programs if is_on_path else '/bin'}:/usr/bin"}
    up = subprocess.run([tmp_path / "scripts/up"], env=environment, capture_output=True, text=True, check=True)
    assert (".venv/bin/activate" in up.stderr) != is_on_path


def is_python(script: Path) -> bool:
    return script.is_file() and script.read_text().split("\n")[1].startswith('"""')


@pytest.mark.parametrize("name", sorted(script.name for script in filter(is_python, SCRIPTS.iterdir())))
def test_script_runs_in_the_environment_of_its_clone_without_activation(tmp_path: Path, name: str) -> None:
    clone = tmp_path / "my clone"
    shutil.copytree(SCRIPTS, clone / "scripts")
    (clone / "scripts/setup").write_text("#!/bin/sh\n")
    python = clone / ".venv/bin/python"
    python.parent.mkdir(parents=True)
    python.write_text('#!/bin/sh\nprintf "%s\\n" "$@"\n')
    python.chmod(0o755)
    script = str(clone / "scripts" / name)
    environment = {"HOME": str(tmp_path), "PATH": "/usr/bin:/bin"}
    done = subprocess.run([script, "--help", "a b"], env=environment, capture_output=True, text=True)
    assert done.stdout.splitlines() == [script, "--help", "a b"], done.stderr


class ApiWithStalledWatch:
    """It has one ConfigMap, which only a replay shows."""

    def call(self, method: str, path: str) -> tuple[int, dict]:
        return 200, {
            "metadata": {"resourceVersion": "1"},
            "items": [{"metadata": {"name": "a", "resourceVersion": "2"}}],
        }

    def watch(self, revision: str, timeout_s: float) -> list[tuple[str, str, int]]:
        return [("ADDED", "a", 2)]


def test_demo_notices_a_watch_that_has_stalled() -> None:
    class Stalled(runpy.run_path(str(SCRIPTS / "demo.d/api_load.py"))["Load"]):
        def _watch(self) -> None:
            """No event arrives."""

    load = Stalled(ApiWithStalledWatch())
    load.acknowledged["a"] = 2
    assert load.check(patience_s=0)["faults"] == {"lost": 0, "watch differs from history": 1, "watch goes back": 0}


def test_demo_names_a_check_that_does_not_end(tmp_path: Path) -> None:
    tools = runpy.run_path(str(SCRIPTS / "demo.d/tools.py"))
    script = tmp_path / "endless.py"
    script.write_text("import signal; print('started', flush=True); signal.pause()")
    with pytest.raises(tools["DemoError"], match="has not finished its check"):
        tools["Load"](str(script)).finish(timeout_s=0.01)
