"""Events: where they are, and who reports them."""

import pytest

from tests.control.apiserver.resources.kinds import NAME, validation_errors

QUALIFIED = (
    "must consist of alphanumeric characters, '-', '_' or '.', and must start and end with an alphanumeric character "
    "(e.g. 'MyName',  or 'my.name',  or '123-abc', regex used for validation is "
    "'([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]')"
)


NEWER = {
    "eventTime": "2026-11-20T10:00:00.000000Z",
    "reportingComponent": "a.b/c",
    "reportingInstance": "i",
    "action": "A",
    "reason": "R",
    "type": "Normal",
}


@pytest.mark.parametrize(
    ("document", "expected"),
    [
        ({"metadata": NAME | {"namespace": "a"}, "involvedObject": {"namespace": "a"}}, []),
        ({"metadata": NAME | {"namespace": "default"}, "involvedObject": {"kind": "Node"}}, []),
        (
            {"metadata": NAME | {"namespace": "a"}, "involvedObject": {"namespace": "b"}},
            ['involvedObject.namespace: Invalid value: "b": does not match event.namespace'],
        ),
        # The newer style may regard another namespace, and says who reports what.
        ({"metadata": NAME | {"namespace": "a"}, "involvedObject": {"namespace": "b"}, **NEWER}, []),
        (
            {"metadata": NAME | {"namespace": "default"}, "message": "m" * 1025, **NEWER},
            ['message: Invalid value: "": can have at most 1024 characters'],
        ),
        (
            {"metadata": NAME | {"namespace": "default"}, "eventTime": "2026-11-20T10:00:00.000000Z"},
            [
                "reportingComponent: Required value",
                'reportingComponent: Invalid value: "": name part must be non-empty',
                f'reportingComponent: Invalid value: "": name part {QUALIFIED}',
                "reportingInstance: Required value",
                "action: Required value",
                "reason: Required value",
            ],
        ),
    ],
)
def test_validation_errors_match_upstream(document, expected):
    assert validation_errors("Event", document) == expected
