"""Finds out under which identity a store expects its new member, before that member takes any part in Raft.

    ask the peers of the flags ─▶ ask the further peers that they list ─▶ `join_rules` decides, or all are asked again

A member does so at each start until its log has a term. From then on, the log says who it is.
"""

import asyncio
import random
from collections.abc import Callable

from minik8s.kit.data.backoff import Backoff
from minik8s.store.initial_cluster import InitialCluster, assigned_id
from minik8s.store.join_rules import confirmed_roster, joined_cluster, own_raft_name
from minik8s.store.raft.config import RaftConfig
from minik8s.store.raft.errors import MemberDataLost
from minik8s.store.raft.messages import Message, Roster
from minik8s.store.raft.peer_protocol import peer_tls_contexts
from minik8s.store.raft.peer_queries import query_roster
from minik8s.store.raft.snapshots import RESTORED_INDEX, RESTORED_TERM


class IdentityLookup:
    """Asks the peers of a new member who it is. Raises StartError.

    `flags` is the list of --initial-cluster. Both it and `config` name the members as that flag does.
    """

    def __init__(self, config: RaftConfig, flags: InitialCluster, rng: random.Random) -> None:
        self._config = config
        self._flags = flags
        self._backoff = Backoff(rng, config.dial_retry_s, config.election_timeout_s)
        _, self._tls_context = peer_tls_contexts(config)
        self._queries: dict[tuple[str, int], asyncio.Task[None]] = {}
        # Each query puts at most one answer here, which is None if its peer has not answered.
        self._answers: asyncio.Queue[Message | None] = asyncio.Queue()
        self._rosters: list[Roster] = []

    async def run(self, on_waiting: Callable[[str], None], *, has_recorded_name: bool = False) -> InitialCluster:
        """Return the members as Raft names them. Calls `on_waiting` with the reason after each round that fails.

        A repaired member has the list of its first start, which may name none of today's peers. If none answers, it
        goes on under its --name, and waits for them to connect. `has_recorded_name` says that Raft has known the
        member by that name before.
        """
        may_use_own_name = has_recorded_name or len(self._config.peers) == 1
        while True:
            async with asyncio.TaskGroup() as group:
                cluster = await self._ask_all_peers(group)
                for query in self._queries.values():
                    query.cancel()
            if cluster:
                self._check_never_started(cluster.raft_name(self._config.name))
                return cluster
            if may_use_own_name and not self._rosters:
                return self._flags
            on_waiting(self._why_waiting())
            await asyncio.sleep(self._backoff.next_delay_s())

    async def _ask_all_peers(self, group: asyncio.TaskGroup) -> InitialCluster | None:
        """Run one round of queries. Returns None if their answers confirm no identity."""
        name = self._config.name
        self._queries.clear()
        self._rosters.clear()
        for peer, address in self._config.peers.items():
            self._start_query(group, peer, address)

        answer_count = 0
        while answer_count < len(self._queries):
            answer = await self._answers.get()
            answer_count += 1
            if isinstance(answer, Roster):
                self._rosters.append(answer)
                for peer in sorted(answer.configuration.voters):
                    self._start_query(group, peer, answer.configuration.members[peer].address)
            is_final = answer_count == len(self._queries)
            if roster := confirmed_roster(self._rosters, self._flags, name, is_final=is_final):
                return joined_cluster(roster, self._flags, name)
        return None

    def _start_query(self, group: asyncio.TaskGroup, peer: str, address: tuple[str, int]) -> None:
        own_address = self._config.peers[self._config.name]
        if address not in self._queries and address != own_address:
            self._queries[address] = group.create_task(self._query(peer, address))

    async def _query(self, peer: str, address: tuple[str, int]) -> None:
        self._answers.put_nowait(await query_roster(self._config, self._tls_context, peer=peer, address=address))

    def _check_never_started(self, raft_name: str) -> None:
        """An assigned name is never used again, so one witness proves that this member has lost its data."""
        witnesses = [roster.sender for roster in self._rosters if raft_name in roster.started]
        if witnesses and assigned_id(raft_name):
            raise MemberDataLost(self._config.name, self._config.data_dir, witnesses[0])

    def _why_waiting(self) -> str:
        name = self._config.name
        if not self._rosters:
            return "no peer of --initial-cluster answers"
        newest = max(self._rosters, key=lambda roster: roster.position)
        if own_raft_name(newest, self._flags, name):
            return "too few voters answer to confirm that it was added. Start them, and check --initial-cluster"
        urls = ",".join(self._flags.peer_urls[name])
        return (
            f"the store expects no new member at {urls}. Add it with `etcdctl member add`, or check --initial-cluster"
        )


async def has_running_peer(config: RaftConfig) -> bool:
    """Return whether a peer answers whose log has gone beyond restored data, so that its store has had a leader."""
    _, context = peer_tls_contexts(config)
    peers = {peer: address for peer, address in config.peers.items() if peer != config.name}
    queries = [query_roster(config, context, peer=peer, address=address) for peer, address in peers.items()]
    answers = await asyncio.gather(*queries)
    return any(isinstance(answer, Roster) and answer.position > (RESTORED_TERM, RESTORED_INDEX) for answer in answers)
