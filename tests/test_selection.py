"""`scripts/test` takes source files, and installs only what the selected tests need."""

from pathlib import Path

import pytest

from tests.selection import pytest_arguments, setup_option

_WHICH = "shutil." + "which"  # In one piece, this file would seem to need a browser itself.
_FILES = {
    "src/minik8s/dns/server.py": "",
    "src/minik8s/dns/parts/zones.py": "",
    "tests/dns/test_server.py": "",
    "tests/dns/test_other.py": "from minik8s.dns import server_pool",
    "tests/test_by_module.py": "from minik8s.dns import (\n    records,\n    server,\n)",
    "tests/test_by_name.py": "import minik8s.dns.parts.zones\ndef test():\n    from minik8s.dns.server import Server",
    "tests/etcd.py": f'{_WHICH}("etcd")',
    "tests/helper.py": "from tests import etcd",
    "tests/test_by_helper.py": "from tests.helper import start",
    "tests/ui/conftest.py": f'{_WHICH}("chromium")',
    "tests/ui/test_page.py": "",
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
    ],
)
def test_source_is_replaced_by_its_own_tests_and_those_that_import_it(root, source, tests):
    assert pytest_arguments(["-x", f"src/minik8s/{source}", "-k", "a or b"], root) == ["-x", *tests, "-k", "a or b"]


def test_misspelt_source_is_refused(root):
    with pytest.raises(FileNotFoundError, match=r"src/minik8s/dns/sever\.py does not exist"):
        pytest_arguments(["src/minik8s/dns/sever.py"], root)


@pytest.mark.parametrize(
    ("arguments", "option"),
    [
        (["tests/dns", "-x"], "--python"),
        (["tests/dns", "tests/test_by_helper.py::test"], "--no-browser"),
        (["tests/ui/test_page.py"], ""),
        (["tests"], ""),
        (["-k", "dns"], ""),
    ],
)
def test_programs_are_installed_only_for_tests_that_look_for_them(root, arguments, option):
    assert setup_option(arguments, root) == option


@pytest.mark.parametrize(
    ("test", "option"),
    [("store/state/test_mvcc.py", "--python"), ("conformance/etcd/test_etcdctl.py", "--no-browser"), ("ui", "")],
)
def test_needs_of_real_tests_are_recognized(test, option):
    assert setup_option([f"tests/{test}"]) == option
