"""Records which endpoints a kube-proxy chooses for the generated Services. Needs root, nft and conntrack.

    unshare -n python -m tests.conformance.kube_proxy.record KUBE_PROXY 120 > tests/conformance/kube_proxy/answers.jsonl

The choices are read from its rules, from the UDP flows that it leaves, and from its ports for health checks.
"""

import http.client
import json
import re
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from minik8s.kit.net.canonical_address import join_host_port
from tests.conformance.kube_proxy.services import NODE, NODE_IPS, POD_CIDRS, UDP_TARGET_PORT, Case, Document, generate

_CLIENT_IPS = {"ip": "198.51.100.1", "ip6": "2001:db8:1::1"}


def serve_api(cases: list[Case]) -> str:
    """Serves lists of the objects, and watches without events. Returns the URL."""
    lists = {
        "nodes": ("v1", "NodeList", [NODE]),
        "services": ("v1", "ServiceList", [case.service for case in cases]),
        "endpointslices": (
            "discovery.k8s.io/v1",
            "EndpointSliceList",
            [each for case in cases for each in case.slices],
        ),
        "servicecidrs": ("networking.k8s.io/v1", "ServiceCIDRList", []),
    }

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            path, _, query = self.path.partition("?")
            version, kind, items = lists[path.rpartition("/")[2]]
            self.send_response(200)
            self.send_header("Content-Type", "application/json")
            self.end_headers()
            if "watch=true" in query:
                threading.Event().wait()
            listed = {"apiVersion": version, "kind": kind, "metadata": {"resourceVersion": "1"}, "items": items}
            self.wfile.write(json.dumps(listed).encode())

    server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"http://127.0.0.1:{server.server_port}"


class Table:
    """The rules of kube-proxy for one IP family."""

    def __init__(self, family: str) -> None:
        text = _run("nft", "list", "table", family, "kube-proxy")
        self._chains = dict(re.findall(r"^\tchain (\S+) \{\n(.*?)^\t\}", text, re.MULTILINE | re.DOTALL))
        self._entries = dict(
            re.findall(r"((?:\S+ \. )?(?:tcp|udp) \. \d+) : goto ((?:service|local|external)-[^\s,]+)", text)
        )

    def endpoints(self, ip: str, port: int, protocol: str, client: str) -> set[str]:
        """Returns where a new connection can go. `client` is `outside`, `pod` or `node`."""
        key = f"{protocol.lower()} . {port}"
        chain = self._entries.get(key if ip in NODE_IPS.values() else f"{ip} . {key}")
        return set(self._follow(chain, client)) if chain else set()

    def _follow(self, chain: str, client: str) -> Iterator[str]:
        for line in map(str.strip, self._chains[chain].splitlines()):
            only_for = "node" if line.startswith("fib saddr") else "pod" if re.match("ip6? saddr", line) else client
            if only_for != client:
                continue
            if "dnat" in line and " map " in line:  # It chooses among `NUMBER : IP . PORT`.
                yield from (join_host_port(ip, int(port)) for ip, port in re.findall(r" : (\S+) \. (\d+)", line))
            else:
                yield from re.findall(r"dnat (?:ip6? )?to (\S+)", line)
            if targets := re.findall(r"goto ([^\s,]+)", line):
                for target in targets:
                    yield from self._follow(target, client)
                return


def _family(ip: str) -> str:
    return "ip6" if ":" in ip else "ip"


def _add_flows(flows: list[tuple[str, int, str]]) -> None:
    lines = [
        f"-I -p udp -t 600 -s {_CLIENT_IPS[_family(ip)]} -d {ip} --sport {number} --dport {port} -r {pod} "
        f"-q {_CLIENT_IPS[_family(ip)]} --reply-port-src {UDP_TARGET_PORT} --reply-port-dst {number}\n"
        for number, (ip, port, pod) in enumerate(flows, 1)
    ]
    _run("conntrack", "--load-file", "-", stdin="".join(lines))


def _remaining_flows(flows: list[tuple[str, int, str]]) -> set[tuple[str, int, str]]:
    listed = "".join(_run("conntrack", "-L", "-p", "udp", "-f", family) for family in ("ipv4", "ipv6"))
    return {flows[int(number) - 1] for number in re.findall(r"^.*?sport=(\d+)", listed, re.MULTILINE)}


def _get(ip: str, port: int, path: str) -> str:
    with closing(http.client.HTTPConnection(ip, port, timeout=30)) as connection:
        connection.request("GET", path)
        return connection.getresponse().read().decode()


def _has_synced() -> bool:
    """Whether both IP families have had a whole sync, whose last step deletes flows."""
    try:
        metrics = _get("127.0.0.1", 10249, "/metrics")
    except OSError:
        return False
    return len(re.findall(r"^kubeproxy_sync_proxy_rules_duration_seconds_count\S* [1-9]", metrics, re.MULTILINE)) == 2


def _answer(case: Case, tables: dict[str, Table], kept: set[tuple[str, int, str]]) -> Document:
    answer: Document = {}
    for ip, port, protocol in case.frontends():
        table = tables[_family(ip)]
        outside, pod, node = (sorted(table.endpoints(ip, port, protocol, each)) for each in ("outside", "pod", "node"))
        choice = {"new": outside} | {name: own for name, own in (("pod", pod), ("node", node)) if own != outside}
        if protocol == "UDP":
            choice["kept"] = [flow[2] for flow in case.udp_flows() if flow[:2] == (ip, port) and flow in kept]
        answer[f"{join_host_port(ip, port)}/{protocol}"] = choice
    spec = case.service["spec"]
    for family in spec["ipFamilies"] if "healthCheckNodePort" in spec else ():
        address = NODE_IPS[family], spec["healthCheckNodePort"]
        answer[f"{join_host_port(*address)}/health"] = json.loads(_get(*address, "/"))["localEndpoints"]
    return answer


def _run(*command: str, stdin: str = "") -> str:
    return subprocess.run(command, input=stdin, stdout=subprocess.PIPE, text=True, check=True).stdout


def main(program: str, count: str) -> None:
    if any(flags.get("operstate") != "DOWN" for flags in json.loads(_run("ip", "-json", "link"))):
        sys.exit("kube-proxy changes the firewall: run this in a new network namespace")
    links = ["link set lo up", "link add eth0 type veth peer name eth1", "link set eth0 up", "link set eth1 up"]
    addresses = [f"addr add {NODE_IPS['IPv4']} dev eth0", f"addr add {NODE_IPS['IPv6']} dev eth0 nodad"]
    _run("ip", "-batch", "-", stdin="\n".join([*links, *addresses]) + "\n")
    cases = generate(int(count))
    flows = [flow for case in cases for flow in case.udp_flows()]
    _add_flows(flows)
    flags = [f"--master={serve_api(cases)}", "--proxy-mode=nftables", "--hostname-override=n1"]
    flags += [f"--cluster-cidr={','.join(POD_CIDRS.values())}", "--oom-score-adj=0"]
    flags += ["--conntrack-max-per-core=0"]  # The size of the table is a setting of the whole machine.
    flags += ["--feature-gates=WatchListClient=false"]  # `serve_api` has only plain lists.
    with subprocess.Popen([program, *flags], stdout=sys.stderr) as proxy:
        try:
            while not _has_synced():
                if proxy.poll() is not None:
                    sys.exit("kube-proxy has ended")
                time.sleep(0.5)
            tables, kept = {family: Table(family) for family in _CLIENT_IPS}, _remaining_flows(flows)
            print(json.dumps({"program": _run(program, "--version").strip()}))
            for case in cases:
                print(json.dumps(_answer(case, tables, kept), separators=(",", ":")))
        finally:
            proxy.kill()


if __name__ == "__main__":
    main(*sys.argv[1:])
