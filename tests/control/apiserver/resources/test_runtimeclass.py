"""RuntimeClasses: their handler, overhead and tolerations."""

import pytest

from tests.control.apiserver.resources.kinds import META, NAME, places, update_faults, validation_errors


def test_validation_errors_match_upstream():
    assert validation_errors("RuntimeClass", {"metadata": NAME, "handler": "h/"}) == [
        'handler: Invalid value: "h/": a lowercase RFC 1123 label must consist of lower case alphanumeric characters '
        "or '-', and must start and end with an alphanumeric character (e.g. 'my-name',  or '123-abc', regex used for "
        "validation is '[a-z0-9]([-a-z0-9]*[a-z0-9])?')"
    ]


def test_errors_for_immutable_fields_match_upstream():
    assert update_faults("RuntimeClass", {"handler": "a"} | META, {"handler": "b"} | META) == [
        'handler: Invalid value: "a": field is immutable'
    ]


@pytest.mark.parametrize(
    ("document", "expected"),
    [
        (META, ["handler"]),
        (META | {"handler": "a", "overhead": {"podFixed": {"cpu": "-1"}}}, ["overhead.limits[cpu]"]),
        (
            META | {"handler": "a", "scheduling": {"tolerations": [{"key": "a", "operator": "Exists"}] * 2}},
            ["scheduling.tolerations[1]"],
        ),
    ],
)
def test_invalid_fields_are_rejected(document, expected):
    assert places(validation_errors("RuntimeClass", document)) == expected
