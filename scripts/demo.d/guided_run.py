"""What both demonstrations share: the web server, proofs, the report, and the end of the cluster."""

import contextlib
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

from tools import HERE, Cluster, Load, indent

from minik8s.cluster.directory.cluster import load_cluster
from minik8s.testing.html_report import write_report


@dataclass(slots=True)
class Proof:
    """One line of the summary; a timed one says how fast this machine was, and fails nothing."""

    claim: str
    measured: str
    holds: bool
    timed: bool = False

    @property
    def verdict(self) -> str:
        return "yes" if self.holds else "slow" if self.timed else "NO"


@dataclass(slots=True)
class GuidedRun:
    """Steps on one cluster, and what they have proved."""

    cluster: Cluster
    report: Path | None = None
    proofs: list[Proof] = field(default_factory=list)
    loads: list[Load] = field(default_factory=list)

    def steps(self) -> list[tuple[str, Callable[[], None]]]:
        raise NotImplementedError

    def deploy(self) -> None:
        self.cluster.show("apply", "-f", str(HERE / "web.yaml"))
        self.cluster.show("rollout", "status", "deployment/web", "--timeout=60s")
        self.cluster.show("get", "pods", "-o", "wide")
        nodes = {pod["spec"]["nodeName"] for pod in self.pods()}
        self.prove("pods run on both nodes", f"{len(self.pods())} pods on {len(nodes)} nodes", len(nodes) == 2)

    def write_report(self, error: str = "") -> None:
        """Write the page of the whole run, if the cluster still runs."""
        cluster = load_cluster(self.cluster.directory)
        if self.report and cluster:
            failed = [f"{proof.claim}: {proof.measured}" for proof in self.proofs if not (proof.holds or proof.timed)]
            summary = "\n".join([*failed, *filter(None, [error])])
            write_report(self.report, cluster, self.cluster.directory, title="scripts/demo", summary=summary)
            print(f"\nreport: {self.report} ({self.report.stat().st_size / 2**20:.1f} MiB)")

    def stop(self) -> None:
        self.write_report()
        processes = self.cluster.processes()
        print(indent(self.cluster.minik8s("down", "--delete")))
        left = [name for name, process in processes.items() if process.is_alive()] + strays(self.cluster.directory)
        self.prove("no process is left", ", ".join(left) or "none", not left)

    def pods(self) -> list[dict]:
        """The web server's pods that are not on their way out."""
        items = self.cluster.kubectl_json("get", "pods", "-l", "app=web")["items"]
        return [pod for pod in items if "deletionTimestamp" not in pod["metadata"]]

    def ready_replicas(self) -> int:
        return self.cluster.kubectl_json("get", "deployment", "web").get("status", {}).get("readyReplicas", 0)

    def nodes_ready(self) -> bool:
        return self.cluster.kubectl("get", "nodes", "--no-headers", check=False).count(" Ready") == 2

    def prove(self, claim: str, measured: str, holds: bool) -> None:
        self.proofs.append(Proof(claim, measured, holds))
        print(f"   {'proved' if holds else 'FAILED'}: {claim}: {measured}", flush=True)

    def measure(self, claim: str, figure: str, holds: bool) -> None:
        self.proofs.append(Proof(claim, figure, holds, timed=True))
        print(f"   {'measured' if holds else 'SLOW'}: {claim}: {figure}", flush=True)


def strays(directory: Path) -> list[str]:
    """Processes that still work below the cluster's directory, or belong to containers there."""
    found, mark = [], f"MINIK8S_CONTAINER={directory}/".encode()
    for path in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            is_member = mark in (path / "environ").read_bytes()
            if is_member or str((path / "cwd").readlink()).startswith(str(directory)):
                found.append(f"{path.name} ({(path / 'comm').read_text().strip()})")
    return found
