"""The remedies that involve a server of the user: a webhook, and an adapter for metrics."""

import base64
import json
import ssl
import tempfile
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from tests.tools.why.broken_manifests import WEBHOOK
from tests.tools.why.manifests import ADVICE, WEB, Situation, deployment, manifest, situation
from tests.tools.why.remedies_of_autoscalers import replicas, scalable
from tests.tools.why.tls_secret import certificate_and_key

GROUP = "external.metrics.k8s.io"
OF_QUEUE = """spec: {maxReplicas: 9, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web},
  metrics: [{type: External, external: {metric: {name: queue}, target: {type: AverageValue, averageValue: 10}}}]}"""


def of_extensions(port: int) -> tuple[Situation, ...]:
    """Returns the situations for the port of `webhook_and_adapter`."""
    authority = base64.b64encode(certificate_and_key("localhost")[0]).decode()
    client = f"url: 'https://localhost:{port}/', caBundle: {authority}"
    webhook = WEBHOOK.replace("service: {namespace: NS, name: absent}", client)
    api = f"""spec: {{group: {GROUP}, version: v1beta1, groupPriorityMinimum: 100, versionPriority: 1,
      insecureSkipTLSVerify: true, service: {{namespace: NS, name: adapter, port: {port}}}}}"""
    # fmt: off
    return (
        situation("webhook-denial", WEB, "refuses its pods: add the label team", ADVICE,
                  manifest("admissionregistration.k8s.io/v1/ValidatingWebhookConfiguration", "NS", webhook),
                  "until not kubectl run trial --image=web:1 --dry-run=server", deployment(),
                  "follow: Change the pod template as the message asks",
                  deployment().replace("labels: {app: web}", "labels: {app: web, team: shop}")),
        situation("no-adapter", "hpa/web", f"no server provides the API {GROUP}", ADVICE,
                  scalable(), manifest("autoscaling/v2/HorizontalPodAutoscaler", "web", OF_QUEUE),
                  "follow: Install an adapter",
                  manifest("Service", "adapter", "spec: {type: ExternalName, externalName: localhost}"),
                  manifest("apiregistration.k8s.io/v1/APIService", f"v1beta1.{GROUP}", api),
                  replicas(2), "until deployment/web"),
    )
    # fmt: on


@contextmanager
def webhook_and_adapter() -> Iterator[int]:
    """Yields the port of a server that admits only pods with the label `team`, and reports a queue of 20 items."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    with tempfile.TemporaryDirectory() as directory:
        pair = Path(directory, "pair.pem")
        pair.write_bytes(b"".join(certificate_and_key("localhost")))
        context.load_cert_chain(pair)
    with ThreadingHTTPServer(("127.0.0.1", 0), _Handler) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield server.server_port
        finally:
            server.shutdown()


class _Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        request = review.pop("request")
        is_allowed = "team" in request["object"]["metadata"]["labels"]
        response = {"uid": request["uid"], "allowed": is_allowed, "status": {"message": "add the label team"}}
        self._send(review | {"response": response})

    def do_GET(self) -> None:
        if "/queue" in self.path:
            item = {"metricName": "queue", "metricLabels": {}, "timestamp": "2030-01-01T00:00:00Z", "value": "20"}
            self._send({"apiVersion": f"{GROUP}/v1beta1", "kind": "ExternalMetricValueList", "items": [item]})
        else:
            self._send({"kind": "APIResourceList", "groupVersion": f"{GROUP}/v1beta1", "resources": []})

    def _send(self, document: dict[str, Any]) -> None:
        body = json.dumps(document).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)
