"""Encrypted routes between machines: what `ip` and `wg` are told. No kernel with WireGuard is needed, or asked."""

import base64
import configparser

from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey

from minik8s.node.routes.tunnel import Tunnel, private_key, public_key

KEY, FIRST, SECOND = b"k" * 32, "192.0.2.1", "192.0.2.65"


def test_tunnel_with_a_key_uses_wireguard_and_needs_no_neighbour_entries() -> None:
    tunnel = Tunnel("10.4.0.0/15", FIRST, KEY)
    made, *_ = tunnel.setup_commands(1500, None, [])
    assert made == "link add m8s-secret-4 mtu 1440 type wireguard"
    rules = [{"table": tunnel.routing_table}, {"priority": 109, "src": "10.4.0.0"}]
    assert tunnel.setup_commands(1500, {"mtu": 1440, "flags": ["UP"]}, rules) == []
    assert tunnel.peer_change_commands([SECOND], []) == (
        ["route replace 192.0.2.65 via 192.0.2.65 dev m8s-secret-4 onlink src 192.0.2.1 table 110004 proto 110"],
        [],
    )


def test_wireguard_peers_have_each_others_keys_and_allowed_ips() -> None:
    behind = {"10.4.1.0/24": SECOND, "10.4.2.0/24": "192.0.2.9"}
    settings = configparser.ConfigParser()
    settings.read_string(Tunnel("10.4.0.0/15", FIRST, KEY).wireguard_settings(behind, [SECOND]))
    theirs = configparser.ConfigParser()
    theirs.read_string(Tunnel("10.4.0.0/15", SECOND, KEY).wireguard_settings({}, [FIRST]))
    own = X25519PrivateKey.from_private_bytes(base64.b64decode(theirs["Interface"]["PrivateKey"]))
    expected = base64.b64encode(own.public_key().public_bytes_raw()).decode()
    assert dict(settings["Peer"]) == {
        "publickey": expected,
        "endpoint": "192.0.2.65:51824",
        "allowedips": "192.0.2.65/32, 10.4.1.0/24",
    }


def test_wireguard_keys_differ_per_cluster_key_and_node_address() -> None:
    keys = {private_key(KEY, FIRST), private_key(KEY, SECOND), private_key(b"j" * 32, FIRST), public_key(KEY, FIRST)}
    assert len(keys) == 4
