"""Converts the status of a store member to its state in a timeline: role, Raft term and log indexes. Pure.

`collect` and the live timeline of `minik8s ui` use it.
"""

from minik8s.cluster.clients.store_members import StoreMemberStatus
from minik8s.tools.timeline.document import MemberState


def member_state(member: StoreMemberStatus, at_ms: float) -> MemberState:
    """Return the state of a store member at `at_ms`. Its role is down if it did not respond."""
    if member.error:
        role = "down"
    elif member.is_leader:
        role = "leader"
    else:
        role = "follower"
    return MemberState(
        at_ms=at_ms,
        name=member.name,
        role=role,
        term=member.term,
        log_index=member.index,
        commit_index=member.applied_index,
    )
