"""At which address the API server reaches a kubelet."""

from minik8s.control.apiserver.streams.kubelet_lookup import kubelet_address


def test_kubelet_address_is_the_first_internal_ip_of_a_dual_stack_node():
    addresses = [("InternalIP", "10.0.0.1"), ("InternalIP", "fd00::1"), ("Hostname", "n")]
    status = {"addresses": [{"type": kind, "address": address} for kind, address in addresses]}
    assert kubelet_address({"status": status}) == ("10.0.0.1", 10250)
    status["addresses"].reverse()
    assert kubelet_address({"status": status}) == ("fd00::1", 10250)
