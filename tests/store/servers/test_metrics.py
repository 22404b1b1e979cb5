"""What a member shows to Prometheus bears etcd's names."""

import asyncio
import random

from prometheus_client import CollectorRegistry, generate_latest

from minik8s.kit.time.clock import SystemClock
from minik8s.store.consensus import SingleMemberConsensus
from minik8s.store.servers.metrics import StoreMetricsCollector
from minik8s.store.services.service import KvWatchLeaseService, ServiceConfig
from minik8s.store.state.state_machine import StoreStateMachine
from minik8s.wire.etcd import rpc_pb2 as rpc


def test_member_exports_prometheus_metrics_with_etcd_metric_names():
    machine = StoreStateMachine()
    service = KvWatchLeaseService(
        ServiceConfig(0xA1, 1), machine, SingleMemberConsensus(machine), clock=SystemClock(), rng=random.Random(1)
    )
    registry = CollectorRegistry()
    registry.register(StoreMetricsCollector(service))
    asyncio.run(service.put(rpc.PutRequest(key=b"a").SerializeToString()))
    shown = dict(
        line.rsplit(" ", 1) for line in generate_latest(registry).decode().splitlines() if not line.startswith("#")
    )
    expected = {
        "etcd_server_has_leader": "1.0",
        "etcd_server_is_leader": "1.0",
        "etcd_server_is_learner": "0.0",
        "etcd_server_leader_changes_seen_total": "1.0",
        "etcd_server_proposals_failed_total": "0.0",
        "etcd_server_proposals_applied_total": "1.0",
        "etcd_debugging_mvcc_keys_total": "1.0",
        "etcd_debugging_mvcc_current_revision": "2.0",
        'etcd_server_version{server_version="3.6.4"}': "1.0",
        'etcd_cluster_version{cluster_version="3.6"}': "1.0",
        'etcd_server_id{server_id="a1"}': "1.0",
    }
    assert {name: shown.get(name) for name in expected} == expected
