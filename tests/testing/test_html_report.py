"""The HTML pages of failed tests."""

import pytest

from minik8s.testing.html_report import file_name


@pytest.mark.parametrize(
    ("test", "name"),
    [
        ("tests/test_web.py::test_it[a b/../c]", "tests-test_web.py-test_it-a-b-..-c.html"),
        ("x" * 200, f"{'x' * 150}.html"),
    ],
)
def test_html_report_file_name_is_derived_from_the_test_id(test: str, name: str) -> None:
    assert file_name(test) == name
