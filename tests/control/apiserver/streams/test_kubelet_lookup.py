"""At which address the API server reaches a kubelet."""

from minik8s.control.apiserver.streams.kubelet_lookup import kubelet_address


def test_the_first_address_of_a_node_with_two_is_that_of_its_kubelet():
    addresses = [("InternalIP", "10.0.0.1"), ("InternalIP", "fd00::1"), ("Hostname", "n")]
    status = {"addresses": [{"type": kind, "address": address} for kind, address in addresses]}
    assert kubelet_address({"status": status}) == ("10.0.0.1", 10250)
    status["addresses"].reverse()
    assert kubelet_address({"status": status}) == ("fd00::1", 10250)
