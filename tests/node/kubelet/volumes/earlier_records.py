"""Writes files and records into a cluster's directory, as releases 0.7.0 to 0.10.0 have left them."""

import hashlib
import json
from pathlib import Path

PATH = "/no/disk"


def write_files(cluster: Path, home: str, path: str = PATH) -> None:
    (cluster / f"volumes/host-paths-{home}{path}/rows").mkdir(parents=True)


def write_record(cluster: Path, home: str, name: str, path: str = PATH, **fields) -> None:
    directory = cluster / f"volumes/host-paths-{home}/.volumes"
    directory.mkdir(parents=True, exist_ok=True)
    (directory / f"{name}.json").write_text(json.dumps({"format": 1, "name": name, "uid": name, "path": path} | fields))


def write_mark(cluster: Path, home: str, path: str = PATH) -> None:
    directory = cluster / f"volumes/host-paths-{home}/.persistent-volumes"
    directory.mkdir(parents=True, exist_ok=True)
    (directory / hashlib.sha256(path.encode()).hexdigest()).touch()
