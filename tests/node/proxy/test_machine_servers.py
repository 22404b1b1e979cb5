"""Of the servers that the control plane calls, only those on loopback need a relay."""

from minik8s.node.proxy.machine_servers import _loopback_addresses
from tests.helpers.scenario import scenario


@scenario
async def test_server_of_another_machine_is_not_relayed() -> None:
    assert await _loopback_addresses(("127.0.0.2", 2379)) == {("127.0.0.2", 2379)}
    assert await _loopback_addresses(("192.0.2.7", 2379)) == set()
