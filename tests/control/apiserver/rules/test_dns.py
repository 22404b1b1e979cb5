"""What a pod says of its resolver and hosts file."""

import pytest

from minik8s.control.apiserver.rules import dns


@pytest.mark.parametrize(
    ("config", "fields"),
    [
        ({"nameservers": ["1.1.1.1", "::1"], "searches": ["a.b.", ".", "_x.y"], "options": [{"name": "ndots"}]}, []),
        ({"nameservers": ["1.1.1.1"] * 4}, ["c.nameservers"]),
        ({"nameservers": ["a"]}, ["c.nameservers[0]"]),
        ({"searches": ["a b"]}, ["c.searches[0]"]),
        ({"searches": ["a"] * 33}, ["c.searches"]),
        ({"searches": ["a" * 60 + f".b{number}" for number in range(32)]}, ["c.searches"]),
        ({"options": [{"value": "1"}]}, ["c.options[0]"]),
    ],
)
def test_pod_dns_config_is_validated(config, fields):
    assert [cause.field for cause in dns.validate_dns({"dnsConfig": config}, "c")] == fields


@pytest.mark.parametrize(("config", "fields"), [({}, ["c"]), ({"dnsConfig": {"searches": ["a"]}}, ["c.nameservers"])])
def test_dns_policy_none_requires_a_nameserver(config, fields):
    assert [cause.field for cause in dns.validate_dns({"dnsPolicy": "None", **config}, "c")] == fields


def test_host_aliases_and_hostname_override_are_validated():
    aliases = [{"ip": "1.1.1.1", "hostnames": ["a.b", "A_"]}, {"ip": "x"}]
    assert [cause.field for cause in dns.validate_host_aliases(aliases, "h")] == ["h[0].hostnames[1]", "h[1].ip"]
    spec = {"hostnameOverride": "a" * 65, "hostNetwork": True}
    assert {cause.field for cause in dns.validate_hostname_override(spec, "s")} == {"s.hostnameOverride"}
    assert dns.validate_hostname_override({"hostnameOverride": "a.b"}, "s") == []
