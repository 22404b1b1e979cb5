"""Which device files a container gets, and where."""

from minik8s.node.runtime.engines.oci.devices import container_devices
from minik8s.wire.cri.api_pb2 import Device


def test_privileged_container_gets_requested_devices_in_addition_to_host_devices() -> None:
    requested = [
        Device(container_path="/opt/0", host_path="/dev/null", permissions="r"),
        Device(container_path="/dev/zero", host_path="/dev/full", permissions="r"),
    ]
    plain, privileged = (container_devices(requested, is_privileged=is_it) for is_it in (False, True))
    assert [device.path for device in plain] == ["/opt/0", "/dev/zero"]
    assert {"/opt/0", "/dev/null", "/dev/zero"} <= {device.path for device in privileged}
    assert {device.path: device.minor for device in privileged}["/dev/zero"] == plain[1].minor
