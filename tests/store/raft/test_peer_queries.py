"""Only a peer that a member would accept tells it an origin, and only such a peer is told one."""

import random

import pytest
from msgspec.structs import replace

from minik8s.store.raft.peer_protocol import peer_tls_contexts
from minik8s.store.raft.peer_queries import query_origin
from minik8s.store.raft.transport import SocketNetwork
from tests.helpers.factories import scenario
from tests.helpers.waiting import until
from tests.store.raft.links import Inbox, running
from tests.store.raft.members import configs


@pytest.mark.parametrize(
    ("difference", "expected"),
    [("none", "origin"), ("token", ""), ("certificate's name", ""), ("authority", "")],
)
@scenario
async def test_restore_origin_is_returned_only_to_a_peer_with_the_right_token_and_certificate(
    tmp_path, difference, expected
):
    members = configs(tmp_path, "abc", cluster_token="token")
    changes = {
        "none": {},
        "token": {"cluster_token": "other"},
        "certificate's name": {"identity": members["c"].identity},
        "authority": {"identity": configs(tmp_path / "other", "b")["b"].identity},
    }
    asked = replace(members["b"], peers={"b": members["b"].listen}, **changes[difference])
    inbox, listening = Inbox(), []
    inbox.restored_from = "origin"
    async with running(SocketNetwork(asked, random.Random(1), on_listening=lambda: listening.append(1)).run(inbox)):
        await until(lambda: listening)
        _, context = peer_tls_contexts(members["a"])
        assert await query_origin(members["a"], context, peer="b", address=asked.listen, token="token") == expected
