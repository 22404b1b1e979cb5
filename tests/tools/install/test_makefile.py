"""The variables that `make run` gives a program."""

from pathlib import Path

from minik8s.tools.install.makefile import run_variables

MAKEFILE = """
VERSION ?= 1.2 # of the release
IMAGE := example.com/agent:$(VERSION)
export REGION = north
export GOFLAGS = -mod=vendor
test: export IN_TEST = yes
run: export LEVEL ?= debug
run: build ## Run it.
\t@AGENT_IMAGE=${IMAGE} \\
\t  COMMIT="$(shell git rev-parse HEAD)" WATCH_NAMESPACE="" go run ./main.go --mode=local
deploy:
\tTARGET=production ./deploy.sh
"""


def test_only_the_target_run_and_exported_variables_count(tmp_path: Path) -> None:
    assert run_variables(tmp_path) == {}
    (tmp_path / "Makefile").write_text(MAKEFILE)
    assert run_variables(tmp_path) == {
        "REGION": "north",
        "LEVEL": "debug",
        "AGENT_IMAGE": "example.com/agent:1.2",
        "WATCH_NAMESPACE": "",
    }
