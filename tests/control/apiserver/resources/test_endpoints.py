"""Endpoints: their addresses and ports."""

from tests.control.apiserver.resources.kinds import KINDS, META, NAME, places, validation_errors


def test_validation_errors_match_upstream():
    assert validation_errors("Endpoints", {"metadata": NAME, "subsets": [{"ports": [{"port": 0}]}]}) == [
        "subsets[0]: Required value: must specify `addresses` or `notReadyAddresses`",
        "subsets[0].ports[0].port: Invalid value: 0: must be between 1 and 65535, inclusive",
    ]


def test_addresses_are_validated_and_noncanonical_ones_cause_warnings():
    address = {"ip": "FD00::1", "hostname": "a.b", "nodeName": "A_"}
    document = META | {"subsets": [{"addresses": [address], "ports": [{"port": 80, "appProtocol": "a b"}]}]}
    here = "subsets[0].addresses[0]"
    assert places(validation_errors("Endpoints", document)) == [
        f"{here}.hostname",
        f"{here}.nodeName",
        "subsets[0].ports[0].appProtocol",
    ]
    assert KINDS["Endpoints"].warn(document, None)[0].startswith(f"{here}.ip: IPv6 address")
