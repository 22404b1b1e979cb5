"""Ports that clash are found among those before them."""

import pytest

from minik8s.control.apiserver.rules.podwarnings import PortOverlapIndex


@pytest.mark.parametrize(
    ("first", "second", "expected"),
    [
        ({}, {}, "duplicate"),
        ({}, {"hostPort": 1}, "overlapping"),
        ({"hostPort": 1}, {}, "overlapping"),
        ({"hostPort": 1}, {"hostPort": 1}, "duplicate"),
        ({"hostPort": 1}, {"hostPort": 2}, None),
        ({"hostPort": 1}, {"hostPort": 1, "hostIP": "10.0.0.1"}, "dangerously ambiguous"),
        ({"hostPort": 1, "hostIP": "10.0.0.1"}, {"hostPort": 1}, "dangerously ambiguous"),
        ({"hostPort": 1, "hostIP": "10.0.0.1"}, {"hostPort": 1, "hostIP": "10.0.0.2"}, None),
        ({}, {"containerPort": 81}, None),
        ({}, {"protocol": "UDP"}, None),
    ],
)
def test_two_container_ports_are_classified_as_duplicate_overlapping_or_ambiguous(first, second, expected):
    index = PortOverlapIndex()
    port = {"containerPort": 80, "protocol": "TCP"}
    assert list(index.add(0, port | first)) == []
    assert list(index.add(1, port | second)) == ([(0, expected)] if expected else [])
