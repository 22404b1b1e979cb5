"""`scripts/test` takes source files, and runs their tests."""

from pathlib import Path

import pytest

from tests.helpers.selection import pytest_arguments

_FILES = {
    "src/minik8s/dns/server.py": "",
    "src/minik8s/dns/parts/zones.py": "",
    "tests/dns/test_server.py": "",
    "tests/dns/test_other.py": "from minik8s.dns import server_pool",
    "tests/test_by_module.py": "from minik8s.dns import (\n    records,\n    server,\n)",
    "tests/test_by_name.py": "import minik8s.dns.parts.zones\ndef test():\n    from minik8s.dns.server import Server",
    "src/minik8s/pods/wait.py": "",
    "src/minik8s/pods/launcher.py": "from minik8s.pods.wait import wait",
    "src/minik8s/pods/untested.py": "from minik8s.pods import wait",
    "tests/pods/test_wait.py": "",
    "tests/pods/test_launcher.py": "",
    "tests/sim/machine.py": "from minik8s.pods import wait\nimport tests.sim.histories",
    "tests/sim/histories.py": "from tests.sim.machine import Machine",
    "tests/sim/test_histories.py": "from tests.sim.histories import History",
    "tests/helpers/clusters.py": "from minik8s.pods import wait",
    "tests/test_with_a_cluster.py": "from tests.helpers.clusters import cluster",
}


@pytest.fixture
def root(tmp_path: Path) -> Path:
    for name, text in _FILES.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    return tmp_path


@pytest.mark.parametrize(
    ("source", "tests"),
    [
        ("dns/server.py", ["tests/dns/test_server.py", "tests/test_by_module.py", "tests/test_by_name.py"]),
        ("dns/parts/zones.py", ["tests/dns", "tests/test_by_name.py"]),
        ("dns", ["tests/dns"]),
        ("pods/wait.py", ["tests/pods/test_wait.py", "tests/sim/test_histories.py", "tests/pods/test_launcher.py"]),
    ],
)
def test_source_is_replaced_by_the_tests_that_check_it(root, source, tests):
    assert pytest_arguments(["-x", f"src/minik8s/{source}", "-k", "a or b"], root) == ["-x", *tests, "-k", "a or b"]


def test_misspelt_source_is_refused(root):
    with pytest.raises(FileNotFoundError, match=r"src/minik8s/dns/sever\.py does not exist"):
        pytest_arguments(["src/minik8s/dns/sever.py"], root)
