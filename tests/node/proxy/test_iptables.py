"""Rules in the words of iptables. What the kernel makes of them: test_kernelspace.py."""

import re
from ipaddress import ip_network

from minik8s.node.endpoints.slices import ServiceEndpoint
from minik8s.node.proxy import iptables
from minik8s.node.proxy.rules import FrontendRule, ServiceFrontend

PODS = "10.4.0.0/16"
WEB = ServiceFrontend("10.5.0.1", 80)
A, B = ServiceEndpoint("10.4.1.2", 8080), ServiceEndpoint("10.4.2.2", 8080)


def lines(old, new, shown=""):
    """A script whose chains have short names."""
    return re.sub(r"(KUBE-(?:TO|END)-\w{3})\w+", r"\1", iptables.update_script(old, new, shown)).splitlines()


def test_frontend_selects_each_endpoint_with_equal_probability():
    ruleset = iptables.render({WEB: FrontendRule("d/web", (A, B), sources=(ip_network("10.0.0.0/8"),))}, PODS)
    written = lines(None, ruleset)
    [led] = [line for line in written if line.startswith("-A KUBE-SERVICES")]
    chain = led.rpartition(" ")[2]
    assert led == f"-A KUBE-SERVICES -s 10.0.0.0/8 -d 10.5.0.1/32 -p tcp --dport 80 -j {chain}"
    assert "-A KUBE-REFUSE -d 10.5.0.1/32 -p tcp --dport 80 -j DROP" in written
    first, second, third = [line for line in written if line.startswith(f"-A {chain}")]
    assert first == f"-A {chain} ! -s {PODS} -j KUBE-MARK-MASQ"
    assert "--probability 0.5" in second and "--probability" not in third


def test_only_changed_rules_are_written_and_missing_jump_rules_are_restored():
    before = iptables.render({WEB: FrontendRule("d/web", (A,))}, PODS)
    after = iptables.render({}, PODS)
    hooks = "".join(
        f"*{table}\n{''.join(f'-A {hook} -j {chain}' + chr(10) for chain, hook in places)}COMMIT\n"
        for table, places in {
            "nat": [("KUBE-SERVICES", "PREROUTING"), ("KUBE-SERVICES", "OUTPUT"), ("KUBE-POSTROUTING", "POSTROUTING")],
            "filter": [("KUBE-REFUSE", "INPUT"), ("KUBE-REFUSE", "FORWARD"), ("KUBE-REFUSE", "OUTPUT")],
        }.items()
    )
    assert lines(before, before, hooks) == []
    nat = lines(before, after, hooks)
    assert nat[:2] == ["*nat", ":KUBE-SERVICES - [0:0]"] and [line[:3] for line in nat if line[0] == "-"] == ["-X "] * 2
    assert "-I PREROUTING 1 -j KUBE-SERVICES" in lines(before, before, hooks.replace("PREROUTING", "X"))
