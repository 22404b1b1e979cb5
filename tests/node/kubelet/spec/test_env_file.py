"""Files of variables."""

import pytest

from minik8s.node.kubelet.spec.env import env_file_value


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("A='1'", "1"),
        ("A='1'\n", "1"),
        ("\n# A='0'\n  B='2'\n\tA='1' # told\n", "1"),
        ("A='$(x) \\n \"'", '$(x) \\n "'),
        ("A='one\ntwo\n'\nB='2'", "one\ntwo\n"),
        ("A= '1'\nA='2'", ""),
        ("B= '1'\nA='2'", "2"),
        ("B='1'", ""),
        ("", ""),
        ("A='1'\nB=2", "1"),
    ],
)
def test_variable_value_is_parsed_from_an_env_file(text, expected):
    assert env_file_value(text, "A") == expected


@pytest.mark.parametrize("text", ["B", "='1'", "B ='1'", "B=1", 'B="1"', "B='1", "B='1' x", "B="])
def test_malformed_env_file_line_before_the_variable_is_an_error(text):
    with pytest.raises(ValueError, match="line 1"):
        env_file_value(text + "\nA='1", "A")
