"""ConfigMaps: keys, sizes, and data that never changes."""

import pytest

from tests.control.apiserver.resources.kinds import NAME, update_faults, validation_errors


@pytest.mark.parametrize(
    ("document", "expected"),
    [
        ({"metadata": NAME, "data": {"a": "b"}, "binaryData": {"c": "aGk="}}, []),
        (
            {"metadata": NAME, "data": {"..": "b", "c": ""}, "binaryData": {"c": "aGk="}},
            [
                "data[..]: Invalid value: \"..\": must not be '..'",
                'data[c]: Invalid value: "c": duplicate of key present in binaryData',
            ],
        ),
        (
            {"metadata": NAME, "data": {"a": "b" * (1024 * 1024 + 1)}},
            ["[]: Too long: may not be more than 1048576 bytes"],
        ),
        (
            {"metadata": NAME | {"annotations": {"a": "b" * 256 * 1024}}},
            ["metadata.annotations: Too long: may not be more than 262144 bytes"],
        ),
        (
            {"metadata": NAME | {"finalizers": ["mine", "orphan", "foregroundDeletion", "a.b/c"]}},
            [
                'metadata.finalizers: Invalid value: ["mine","orphan","foregroundDeletion","a.b/c"]: finalizer orphan '
                "and foregroundDeletion cannot be both set",
                'metadata.finalizers[0]: Invalid value: "mine": name is neither a standard finalizer name nor is it '
                "fully qualified",
            ],
        ),
    ],
)
def test_validation_errors_match_upstream(document, expected):
    assert validation_errors("ConfigMap", document) == expected


@pytest.mark.parametrize(
    ("new", "old", "expected"),
    [
        (
            {"metadata": NAME, "data": {"a": "c"}},
            {"metadata": NAME, "data": {"a": "b"}, "immutable": True},
            [f"{field}: Forbidden: field is immutable when `immutable` is set" for field in ("immutable", "data")],
        ),
        ({"metadata": NAME, "immutable": True}, {"metadata": NAME}, []),
    ],
)
def test_immutable_fields_cannot_change(new, old, expected):
    assert update_faults("ConfigMap", new, old) == expected
