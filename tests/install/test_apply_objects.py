"""Which objects of an installation are applied."""

from minik8s.install.apply_objects import without_unserved_apis


def test_an_api_service_that_no_program_serves_is_left_out() -> None:
    served, unserved = (
        {"kind": "APIService", "spec": {"service": {"namespace": "system", "name": name}}} for name in ("a", "b")
    )
    assert without_unserved_apis([served, unserved], ["system/b"]) == [served]
