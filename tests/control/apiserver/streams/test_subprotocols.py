"""What a client asks for and how it speaks, from queries, headers and messages."""

import pytest
from hypothesis import given
from hypothesis import strategies as st
from multidict import CIMultiDict

from minik8s.api.errors import StatusError
from minik8s.control.apiserver.streams import stream_options, subprotocols
from minik8s.control.apiserver.streams.subprotocols import (
    OF_PORTS,
    OF_TERMINALS,
    choose_subprotocol,
    offered_subprotocols,
    upgrade_protocol,
)


@pytest.mark.parametrize(
    ("offers", "known", "name"),
    [
        (["v5.channel.k8s.io", "v4.channel.k8s.io"], OF_TERMINALS, "v5.channel.k8s.io"),
        (["chat", "base64.channel.k8s.io"], OF_TERMINALS, "base64.channel.k8s.io"),
        ([], OF_TERMINALS, ""),
        (["v5.channel.k8s.io", "v4.channel.k8s.io"], OF_PORTS, "v4.channel.k8s.io"),
        (["chat"], OF_PORTS, None),
    ],
)
def test_first_supported_subprotocol_is_chosen(offers, known, name):
    if name is None:
        with pytest.raises(StatusError, match="not supported"):
            choose_subprotocol(offers, known)
    else:
        assert choose_subprotocol(offers, known).name == name


@pytest.mark.parametrize(
    ("headers", "wish"),
    [
        ([("Connection", "keep-alive, Upgrade"), ("Upgrade", "WebSocket")], "websocket"),
        ([("Connection", "close"), ("Connection", "upgrade"), ("Upgrade", "SPDY/3.1")], "spdy/3.1"),
        ([("Upgrade", "websocket")], ""),
        ([("Connection", "upgrade")], ""),
        ({"Connection": "Upgrade, HTTP2-Settings", "Upgrade": "h2c"}, ""),
    ],
)
def test_upgrade_request_needs_both_headers(headers, wish):
    assert upgrade_protocol(CIMultiDict(headers)) == wish


def test_bearer_token_subprotocol_is_never_selected():
    given = CIMultiDict({"Sec-WebSocket-Protocol": "base64url.bearer.authorization.k8s.io.eA, v4.channel.k8s.io,"})
    assert offered_subprotocols(given) == ["v4.channel.k8s.io"]


@given(st.sampled_from(OF_TERMINALS), st.integers(0, 2 * stream_options.PORTS_MAX - 1), st.binary())
def test_channel_messages_survive_a_round_trip(protocol, channel, data):
    assert protocol.unpack(protocol.pack(channel, data)) == (channel, data)


@given(st.sampled_from(OF_TERMINALS), st.binary(min_size=1))
def test_arbitrary_channel_message_is_decoded_or_raises_value_error(protocol, message):
    try:
        channel, _ = protocol.unpack(message)
        assert -ord("0") <= channel <= subprotocols.CLOSE_CHANNEL
    except ValueError:
        assert protocol.is_text
