"""A wait also works for computed objects, whose servers ignore selectors and cannot watch."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from minik8s.kubectl.wait_for_object import wait_until_deleted


def listed(**uids: str) -> dict:
    return {"metadata": {}, "items": [{"metadata": {"name": name, "uid": uid}} for name, uid in uids.items()]}


@pytest.mark.parametrize("last", [listed(other="2"), listed(web="3")], ids=["gone", "created again"])
def test_list_without_a_revision_is_polled_until_the_object_is_gone(last: dict) -> None:
    rest = SimpleNamespace(get=Mock(side_effect=[listed(other="2", web="1"), last]))
    deadline = Mock(remaining_s=lambda: 60)
    wait_until_deleted(
        SimpleNamespace(rest=rest), SimpleNamespace(name="web", namespace="", resource=Mock()), "1", deadline
    )
    assert (rest.get.call_count, deadline.pause.call_count) == (2, 1)
