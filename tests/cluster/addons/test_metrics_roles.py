"""What a cluster has for its metrics server, beside what others install."""

from minik8s.cluster.addons.metrics_roles import roles_and_bindings

# Of metrics-server's own manifests. A Service and an APIService of ours would be merged with theirs into nonsense.
THEIRS = {
    "system:aggregated-metrics-reader",
    "system:metrics-server",
    "metrics-server:system:auth-delegator",
    "metrics-server-auth-reader",
}


def test_manifests_of_other_metrics_servers_have_no_name_conflicts():
    made = roles_and_bindings()
    assert {path.rpartition("/")[2] for path, _ in made} == {"clusterroles", "clusterrolebindings"}
    assert not THEIRS & {document["metadata"]["name"] for _, document in made}
