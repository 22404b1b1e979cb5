"""How the components of a cluster differ if it is the copy of another one (tools/cluster_copy/DESIGN.md). Pure."""

OMITTED_COMMANDS = frozenset({"proxy", "dns", "ingress", "cloud", "metrics"})
"""These components would listen at, or connect to, the addresses and ports in objects."""

FLAGS = {
    "apiserver.proxy-to-pods": "false",
    "apiserver.enable-priority-and-fairness": "false",
    # These controllers change objects only because time passes, or because pods have no metrics.
    "controllers.controllers": "*,-cronjob,-ttlafterfinished,-horizontalpodautoscaler",
    "controllers.trust-simulated-nodes": "true",
    "controllers.leader-elect": "false",
    "scheduler.leader-elect": "false",
    "scheduler.replace-other-schedulers": "true",
    "nodes.imitate-machines": "true",
    "nodes.missing": "ignore",  # A copy has no Secrets.
    "nodes.startup-seconds": "30",  # A node must pull the image first.
    "nodes.node-status-report-frequency": "87600h",  # In effect never, however far the clock moves.
}
"""Flags in the form of --extra-config, which takes precedence."""
