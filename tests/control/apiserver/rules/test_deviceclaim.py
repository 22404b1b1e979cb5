"""Requests for devices, and what is said of several of them."""

import pytest

from tests.control.apiserver.resources.devices import KEY, REFERENCE, SUBDOMAIN, asked, claim
from tests.control.apiserver.resources.kinds import briefly, validation_errors


def condition(expression):
    return claim(asked(selectors=[{"cel": {"expression": expression}}]))


@pytest.mark.parametrize(
    ("document", "expected"),
    [
        (claim(asked(deviceClassName="")), ["[0].exactly.deviceClassName: Required value"]),
        (claim(asked(deviceClassName="A_")), [f'[0].exactly.deviceClassName: Invalid value: "A_": {SUBDOMAIN}']),
        (claim(asked(allocationMode="x")), ['[0].exactly.allocationMode: Unsupported value: "x"']),
        (
            claim(asked(allocationMode="All", count=2)),
            ["[0].exactly.count: Invalid value: 2: must not be specified when allocationMode is 'All'"],
        ),
        (claim(asked(count=-1)), ["[0].exactly.count: Invalid value: -1: must be greater than zero"]),
        (
            claim(asked(tolerations=[{"key": "a b"}, {"operator": "x", "effect": "y"}, {"operator": "Exists"}])),
            [
                f'[0].exactly.tolerations[0].key: Invalid value: "a b": {KEY}',
                '[0].exactly.tolerations[1].operator: Unsupported value: "x"',
                '[0].exactly.tolerations[1].effect: Unsupported value: "y"',
            ],
        ),
        (claim(asked(selectors=[{}])), ["[0].exactly.selectors[0].cel: Required value"]),
        (condition("device.attributes['a.b'].size > 3 && device.driver == 'a.b'"), []),
        (
            condition("1"),
            [
                '[0].exactly.selectors[0].cel.expression: Invalid value: "1": must evaluate to bool or the unknown '
                "type, not int"
            ],
        ),
        (
            condition("device.foo"),
            [
                '[0].exactly.selectors[0].cel.expression: Invalid value: "device.foo": compilation failed: ERROR: '
                "<input>:1:7: undefined field 'foo'\n | device.foo\n | ......^"
            ],
        ),
        (claim({"name": "r"}), ["[0]: Required value: exactly one of `exactly` or `firstAvailable` is required"]),
        (
            claim({"name": "r", "firstAvailable": [{"name": "s", "deviceClassName": "a"}, {"name": "s"}]}),
            ["[0].firstAvailable[1].deviceClassName: Required value", '[0].firstAvailable[1]: Duplicate value: "s"'],
        ),
        (
            claim({"name": "r", "firstAvailable": [{"name": "s"}] * 9}),
            ["[0].firstAvailable: Too many: 9: must have at most 8 items"],
        ),
    ],
)
def test_device_requests_are_validated_with_their_field_paths(document, expected):
    assert briefly(validation_errors("ResourceClaim", document), "spec.devices.requests") == expected


@pytest.mark.parametrize(
    ("devices", "expected"),
    [
        ({"constraints": [{"requests": ["r"], "matchAttribute": "a.b/c"}, {"distinctAttribute": "a.b/c"}]}, []),
        (
            {"constraints": [{"requests": ["r/s", "r"], "matchAttribute": "c"}]},
            [
                f'constraints[0].requests[0]: Invalid value: "r/s": {REFERENCE}',
                'constraints[0].matchAttribute: Invalid value: "c": a fully qualified name must be a domain and a name '
                "separated by a slash",
            ],
        ),
        (
            {"constraints": [{}]},
            [
                'constraints[0]: Required value: exactly one of "matchAttribute" or "distinctAttribute" is required, '
                "but multiple fields are set"
            ],
        ),
        ({"config": [{"requests": ["r"], "opaque": {"driver": "a.b", "parameters": {}}}]}, []),
        ({"config": [{}]}, ["config[0].opaque: Required value"]),
        (
            {"config": [{"opaque": {"driver": ""}}]},
            ["config[0].opaque.driver: Required value", "config[0].opaque.parameters: Required value"],
        ),
    ],
)
def test_constraints_and_configs_must_name_existing_requests(devices, expected):
    assert briefly(validation_errors("ResourceClaim", claim(**devices)), "spec.devices.") == expected
