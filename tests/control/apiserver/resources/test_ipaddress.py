"""IPAddresses: their names, and who holds them."""

from tests.control.apiserver.resources.kinds import KINDS, places, validation_errors


def test_parent_reference_and_name_are_validated():
    document = {
        "metadata": {"name": "1.2.3.4"},
        "spec": {"parentRef": {"resource": "a%", "name": "a/b", "group": "A_"}},
    }
    assert places(validation_errors("IPAddress", document)) == [
        f"spec.parentRef.{part}" for part in ("group", "resource", "name")
    ]
    assert KINDS["IPAddress"].validate_name("FD00::1") == 'must be in canonical form ("fd00::1")'
