"""The second demonstration, `scripts/demo --partition`: what a network partition does to the store and to a node.

So that you need not wait, the cluster takes a node for lost after 15 s instead of 40 s, and the pods tolerate that for
one second instead of five minutes.
"""

import json
import sys
from collections.abc import Callable

import grpc
from guided_run import GuidedRun
from tools import HERE, indent, until

from minik8s.cluster.clients.store_members import open_channel
from minik8s.cluster.directory.certificates import ClusterCertificates
from minik8s.cluster.directory.cluster import Cluster, load_cluster
from minik8s.cluster.faults.faults import ClusterFaultInjector
from minik8s.cluster.faults.outage import OutageProbe
from minik8s.wire.etcd import rpc_pb2 as rpc

NODE = "node-1"
KEY = b"/demo/accepted-by"
PATIENCE_S = 120
TOLERATION = {"key": "node.kubernetes.io/unreachable", "effect": "NoExecute", "tolerationSeconds": 1}


class PartitionDemo(GuidedRun):
    """The steps, in order, on one cluster."""

    def steps(self) -> list[tuple[str, Callable[[], None]]]:
        return [
            ("a cluster whose connections can be cut", self.start),
            ("kubectl deploys a web server of three replicas", self.deploy),
            ("the store's leader is cut off from the other members, and returns", self.cut_leader),
            (f"{NODE} is cut off while its pods keep running, and returns", self.cut_node),
            ("taking it down leaves no process", self.stop),
        ]

    def start(self) -> None:
        flags = ["--extra-config", "controllers.node-monitor-grace-period=15s"]
        self.cluster.minik8s("up", "--kubeconfig", str(self.cluster.kubeconfig), *flags, capture=False)

    def cut_leader(self) -> None:
        probe = OutageProbe(self.record, self.cluster.directory)
        old = probe.wait_for_leader()
        other = next(name for name in self.record.store_names if name != old.name)
        print(f"   $ minik8s fault cut {old.name}")
        with self.faults.keep_partitioned(old.name) as outage:
            refusal = self.call(old.name, "Put", rpc.PutRequest(key=KEY, value=old.name.encode()), timeout_s=2)
            self.prove("the old leader acknowledges no write", text_of(refusal), isinstance(refusal, grpc.RpcError))
            accepted = self.call(other, "Put", rpc.PutRequest(key=KEY, value=other.encode()), timeout_s=PATIENCE_S)
            self.prove("the majority accepts writes", f"{other}: {text_of(accepted)}", isinstance(accepted, bytes))
            stale = self.call(old.name, "Range", rpc.RangeRequest(key=KEY), timeout_s=1)
            self.prove("the old leader serves no outdated read", text_of(stale), isinstance(stale, grpc.RpcError))
            self.cluster.show("create", "configmap", "written-during-the-partition")
        print(indent(str(outage)))
        new = probe.wait_for_leader()
        self.prove("it returns to a later term", f"{new.name} leads term {new.term}", new.term > old.term)
        read = self.call(old.name, "Range", rpc.RangeRequest(key=KEY), timeout_s=PATIENCE_S)
        value = rpc.RangeResponse.FromString(read).kvs[0].value.decode() if isinstance(read, bytes) else text_of(read)
        self.prove("it has the majority's write, not its own", f"accepted by {value}", value == other)

    def cut_node(self) -> None:
        stranded = [pod for pod in self.pods() if pod["spec"]["nodeName"] == NODE]
        for pod in stranded:
            self.shorten_toleration(pod)
        addresses = [pod["status"]["podIP"] for pod in stranded]
        print(f"   $ minik8s fault cut {NODE}", flush=True)
        with self.faults.keep_partitioned(NODE):
            took_s = until(lambda: not self.is_node_ready(), f"{NODE} to be NotReady", PATIENCE_S)
            self.cluster.show("get", "nodes")
            took_s += until(lambda: self.ready_pods_elsewhere() == 3, "three pods on the other node", PATIENCE_S)
            self.cluster.show("get", "pods", "-o", "wide")
            self.prove("its pods are replaced on the other node", f"after {took_s:.1f} s", bool(stranded))
            serving = sum(map(self.is_serving, addresses))
            counts = f"{serving + 3} web servers run for 3 replicas"
            self.prove("the old pods still run, as their kubelet does not know", counts, serving == len(addresses))
        print("   the partition ends, and the kubelet learns that its pods are deleted", flush=True)
        took_s = until(self.is_node_ready, f"{NODE} to be Ready", PATIENCE_S)
        self.prove("the node is Ready again", f"after {took_s:.1f} s", True)
        took_s += until(lambda: len(self.cluster.kubectl_json("get", "pods")["items"]) == 3, "three pods", PATIENCE_S)
        self.cluster.show("get", "pods", "-o", "wide")
        self.prove("it has stopped its old pods", f"after {took_s:.1f} s", not any(map(self.is_serving, addresses)))

    @property
    def record(self) -> Cluster:
        record = load_cluster(self.cluster.directory)
        assert record is not None
        return record

    @property
    def faults(self) -> ClusterFaultInjector:
        return ClusterFaultInjector(self.record, self.cluster.directory)

    def call(
        self, member: str, method: str, request: rpc.PutRequest | rpc.RangeRequest, *, timeout_s: float
    ) -> bytes | grpc.RpcError:
        """Send a request to one member of the store. Returns its response, or the error."""
        url = self.record.store_urls[self.record.store_names.index(member)]
        identity = ClusterCertificates(self.record, self.cluster.directory / "pki").store_client_identity()
        with open_channel(url, identity) as channel:
            grpc.channel_ready_future(channel).result(PATIENCE_S)
            try:
                return channel.unary_unary(f"/etcdserverpb.KV/{method}")(request.SerializeToString(), timeout=timeout_s)
            except grpc.RpcError as error:
                return error

    def shorten_toleration(self, pod: dict) -> None:
        own = [each | TOLERATION if each["key"] == TOLERATION["key"] else each for each in pod["spec"]["tolerations"]]
        self.cluster.kubectl("patch", "pod", pod["metadata"]["name"], "-p", json.dumps({"spec": {"tolerations": own}}))

    def is_node_ready(self) -> bool:
        return " Ready" in self.cluster.kubectl("get", "node", NODE, "--no-headers")

    def is_serving(self, address: str) -> bool:
        """Whether the web server at the address of a pod responds."""
        answer = self.cluster.minik8s("run", "--", sys.executable, str(HERE / "ask_pod.py"), address, "8080")
        return answer.strip() == "200"

    def ready_pods_elsewhere(self) -> int:
        pods = [pod for pod in self.pods() if pod["spec"].get("nodeName") != NODE]
        return sum(status["ready"] for pod in pods for status in pod["status"].get("containerStatuses", []))


def text_of(outcome: bytes | grpc.RpcError) -> str:
    return "it succeeded" if isinstance(outcome, bytes) else f"the request failed with {outcome.code().name}"
