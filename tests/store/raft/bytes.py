"""Bytes from disks and peers, as hypothesis makes them."""

import contextlib
from pathlib import Path

import msgspec
from hypothesis import strategies as st

from minik8s.store.raft import cluster_configuration
from minik8s.store.raft.errors import LogCorrupt
from minik8s.store.raft.frames import encode_frame
from minik8s.store.raft.journal import Journal, RecoveredLogState
from minik8s.store.raft.snapshots import SnapshotFrameEncoder, SnapshotHeader
from minik8s.store.raft.wal import scan_segment

PATH = Path("fuzzed")


def whole_log() -> bytes:
    """A segment as a member writes it."""
    journal = Journal()
    groups = []
    for index in range(1, 6):
        journal.add(b"\0command %d" % index, index, 1)
        journal.setCurrentTerm(index, "a")
        groups.append(journal.take_new_records())
    journal.add(b"\0other", 4, 9)
    journal.setRaftCommitIndex(3)
    groups.append(journal.take_new_records())
    return b"".join(encode_frame(number, group) for number, group in enumerate(groups, 1))


def whole_snapshot() -> bytes:
    framer = SnapshotFrameEncoder()
    members = cluster_configuration.ClusterConfiguration(
        {"a": cluster_configuration.MemberAddress("h", 1), "b": cluster_configuration.MemberAddress("h", 2, True)}
    )
    return b"".join(
        [
            framer.encode_header(SnapshotHeader(9, 2, members)),
            framer.encode_chunk(b"x" * 50),
            framer.encode_chunk(b"y" * 50),
            framer.encode_end(),
        ]
    )


LOG, SNAPSHOT = whole_log(), whole_snapshot()


@st.composite
def damaged(draw, data: bytes):
    """Bytes changed, cut out, doubled or cut off: what disks do, and more."""
    result = bytearray(data)
    for _ in range(draw(st.integers(1, 4))):
        place = draw(st.integers(0, len(result)))
        match draw(st.sampled_from(["change", "cut", "insert", "end"])):
            case "change" if place < len(result):
                result[place] = draw(st.integers(0, 255))
            case "cut":
                del result[place : place + draw(st.integers(1, 30))]
            case "insert":
                result[place:place] = draw(st.binary(max_size=30))
            case "end":
                del result[place:]
    return bytes(result)


def recover(data: bytes) -> RecoveredLogState:
    """What a member does with a segment."""
    frames, _ = scan_segment(PATH, data, expected=1, is_last=True)
    state = RecoveredLogState()
    for _, payload in frames:
        state.replay(payload)
    Journal(state)
    return state


def check_log(data: bytes) -> None:
    with contextlib.suppress(LogCorrupt, ValueError, msgspec.DecodeError):
        recover(data)
