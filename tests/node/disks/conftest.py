"""The fixture `machine`."""

import pytest

from tests.node.disks.machine import disk_machine


@pytest.fixture
def machine(tmp_path):
    with disk_machine(tmp_path) as found:
        yield found
