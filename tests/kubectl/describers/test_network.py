"""Services and Ingresses, as kubectl shows them."""

from minik8s.kubectl.describers.network import _format_endpoints, ingress
from tests.kubectl.describers.pages import described


def test_describe_ingress_shows_ip_ip_mode_and_hostname_of_its_addresses():
    found = [{"ip": "192.0.2.1", "ipMode": "VIP"}, {"hostname": "front.example"}, {"ports": []}]
    shown = described(ingress, {"spec": {}, "status": {"loadBalancer": {"ingress": found}}})
    assert "Address:          192.0.2.1 (VIP),front.example," in shown


def test_endpoints_with_ipv6_addresses_have_brackets():
    slices = [
        {"ports": [{"name": "http", "port": 80}], "endpoints": [{"addresses": [address]}]}
        for address in ("10.0.0.1", "fd00::1")
    ]
    assert _format_endpoints(slices, "http") == "10.0.0.1:80,[fd00::1]:80"
