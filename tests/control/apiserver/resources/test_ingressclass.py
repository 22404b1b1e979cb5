"""IngressClasses: their controller and its parameters."""

import pytest

from tests.control.apiserver.resources.kinds import META, places, validation_errors
from tests.control.apiserver.seeds import seed


def test_validation_errors_match_upstream():
    assert validation_errors("IngressClass", seed("IngressClass", controller="c", parameters=None)) == [
        'spec.controller: Invalid value: "c": must be a domain-prefixed path (such as "acme.io/foo")'
    ]


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        ({"name": "a/b"}, ["name"]),
        ({"apiGroup": "A_"}, ["apiGroup"]),
        ({"scope": "Namespace", "namespace": "A"}, ["namespace"]),
        ({"namespace": "a"}, ["namespace"]),
    ],
)
def test_parameters_reference_is_validated(fields, expected):
    parameters = {"kind": "K", "name": "n"} | fields
    document = META | {"spec": {"controller": "a.b/c", "parameters": parameters}}
    assert places(validation_errors("IngressClass", document)) == [f"spec.parameters.{part}" for part in expected]
