"""Runs `minik8s store` with a short log and slow transfers: a member that was away for seconds needs a snapshot.

No flag sets these limits. With the real ones, each transfer would need tens of megabytes of writes.
"""

from functools import partial

from minik8s.cli.main import main
from minik8s.store import member

SNAPSHOT_ENTRIES = 100
_LIMITS = {
    "keep_entries": 10,
    "install_chunk_bytes": 512,
    "install_bytes_per_s": 32 << 10,
    "early_snapshot_bytes": 4 << 10,  # A leader then streams its state about as often as it sends its file.
}

if __name__ == "__main__":
    member.RaftConfig = partial(member.RaftConfig, **_LIMITS)
    main()
