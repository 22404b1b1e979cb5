"""The HTML pages of failed tests."""

import pytest

from minik8s.testing.html_report import file_name


@pytest.mark.parametrize(
    ("test", "name"),
    [
        ("tests/test_web.py::test_it", "tests-test_web.py-test_it.html"),
        ("tests/test_web.py::test_it[a b/../c]", "tests-test_web.py-test_it-a-b-..-c-3cfb1506.html"),
    ],
)
def test_html_report_file_name_is_derived_from_the_test_id(test: str, name: str) -> None:
    assert file_name(test) == name


def test_different_tests_get_different_files_of_a_limited_length() -> None:
    tests = ["t[a/b]", "t[a b]", "t[a:b]", "t_ä", "t_ö", "a" + "x" * 300, "b" + "x" * 300]
    names = set(map(file_name, tests))
    assert len(names) == len(tests) and max(map(len, names)) < 255
