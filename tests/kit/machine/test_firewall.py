"""Which command is advised for which firewall."""

import pytest

from minik8s.kit.machine.firewall import allow_command

IPTABLES = "sudo iptables -I INPUT -i m8s-+ -j ACCEPT"
NFT = """sudo nft 'insert rule inet filter input iifname "m8s-*" accept'"""
TRUST = "--zone=trusted --add-interface=m8s-+"


def listed(table: str, chain: str, policy: str) -> str:
    return f"table {table} {{\n\tchain {chain} {{\n\t\ttype filter hook input priority 0; policy {policy};\n\t}}\n}}\n"


def test_rules_of_ufw_are_changed_through_ufw() -> None:
    chains = listed("ip filter", "INPUT", "drop") + listed("inet filter", "input", "accept")
    assert allow_command(chains, is_ufw_enabled=True) == "sudo ufw allow in on m8s-+"


@pytest.mark.parametrize(
    ("chains", "command"),
    [
        pytest.param(
            listed("inet firewalld", "filter_INPUT", "accept"),
            f"sudo firewall-cmd {TRUST}; sudo firewall-cmd --permanent {TRUST}",
            id="firewalld",
        ),
        pytest.param("", IPTABLES, id="iptables-legacy"),
        pytest.param(listed("inet filter", "input", "accept"), NFT, id="a rule that rejects"),
        pytest.param(
            listed("ip filter", "INPUT", "drop") + listed("inet filter", "input", "drop"),
            f"{IPTABLES}; {NFT}",
            id="two firewalls",
        ),
    ],
)
def test_command_fits_the_firewall(chains: str, command: str) -> None:
    assert allow_command(chains, is_ufw_enabled=False) == command
