"""Paths stay below where they begin."""

import pytest

from minik8s.control.apiserver.rules import relative_paths


@pytest.mark.parametrize(
    ("text", "errors"),
    [
        ("a/b", []),
        ("a..b/..c", []),
        ("/a", ["must be a relative path"]),
        ("a/../b", ["must not contain '..'"]),
        ("..a", ["must not start with '..'"]),
        ("../a", ["must not contain '..'"]),
    ],
)
def test_file_paths_must_be_relative_and_stay_inside_the_volume(text, errors):
    assert [
        cause.message.partition('": ')[2] for cause in relative_paths.validate_volume_file_path(text, "p")
    ] == errors
