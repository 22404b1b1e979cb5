"""How errors are printed, alone and with others."""

from minik8s.kubectl.connection.errors import MultipleErrors, ServerStatusError


def test_invalid_object_with_several_causes_is_reported_with_its_file() -> None:
    details = {"name": "web", "kind": "Service", "causes": [{"field": "spec.ports", "message": "Required value"}]}
    message = 'Service "web" is invalid: spec.ports: Required value'
    error = ServerStatusError(
        {"reason": "Invalid", "message": message, "details": details}, 'error when creating "a.yaml"'
    )
    assert error.message() == 'The Service "web" is invalid: spec.ports: Required value'
    one = f'Error from server (Invalid): error when creating "a.yaml": {message}'
    assert MultipleErrors([error, error]).message() == f"{one}\n{one}"
