"""Runs `minik8s ui` for a cluster, and reads its routes."""

import re
import subprocess
import sys
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from minik8s.testing.cluster import Cluster


def place_of(cluster: Cluster) -> list[str]:
    """The flags by which a command finds a cluster."""
    return ["--name", cluster.directory.name, "--data-dir", str(cluster.directory.parent)]


@contextmanager
def served(cluster: Cluster, *flags: str) -> Iterator[str]:
    """The URL of the page of `minik8s ui` for a cluster, while it runs."""
    program = str(Path(sys.executable).with_name("minik8s"))
    process = subprocess.Popen([program, "ui", *place_of(cluster), *flags], stdout=subprocess.PIPE, text=True)
    assert process.stdout
    try:
        found = re.search(r"http://\S+", process.stdout.readline())
        assert found, "it prints its URL"
        yield found[0]
    finally:
        process.terminate()
        process.wait()
        process.stdout.close()


def read(url: str, route: str, query: str = "") -> str:
    """The response of a route of the server whose page has this URL."""
    with urllib.request.urlopen(url.replace("/?", f"/{route}?{query}&"), timeout=100) as response:
        return str(response.read().decode())
