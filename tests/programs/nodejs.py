"""A Node.js service appends to a journal, and must see the limits of its container."""

import json
import os
from pathlib import Path

from tests.programs.program import CURL, Mistake, Program, Release

_LIMIT_BYTES = 192 << 20
# Node.js reads no CPU limit from cgroups of version 1, also outside of a cluster.
_CORES = 1 if Path("/sys/fs/cgroup/cgroup.controllers").exists() else os.process_cpu_count()


def write(release: Release, value: str) -> None:
    release.client(*CURL, "--oauth2-bearer", "sesame", "--data", value, f"http://{release.host('nodejs')}/")


def read(release: Release) -> set[str]:
    answer = json.loads(release.client(*CURL, f"http://{release.host('nodejs')}/"))
    assert (answer["limit"], answer["cores"]) == (_LIMIT_BYTES, _CORES), answer
    return set(answer["values"])


PROGRAM = Program(
    name="nodejs",
    executables=("node", "curl"),
    write=write,
    read=read,
    # Without fsGroup, only root can read the Secret.
    mistake=Mistake(edits={" fsGroup: 1000,": ""}, symptom="EACCES: permission denied, open '/secrets/token'"),
)
