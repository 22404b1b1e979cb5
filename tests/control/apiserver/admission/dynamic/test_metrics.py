"""Calls of webhooks are counted under upstream's names."""

from prometheus_client import CollectorRegistry, generate_latest

from minik8s.control.apiserver.admission.dynamic.metrics import WebhookMetrics
from tests.control.apiserver.admission.dynamic.hooks import CONFIG_MAP, CONFIG_MAPS, fails_within, install
from tests.control.apiserver.admission.dynamic.webhook_server import saying, webhook_server
from tests.control.apiserver.harness import local_core, scenario
from tests.control.apiserver.writes.client import Client, refused


@scenario
async def test_admission_webhook_calls_are_counted_under_upstream_metric_names(tmp_path):
    registry = CollectorRegistry()
    async with local_core() as core, webhook_server(tmp_path) as server:
        core.hook_observers.append(WebhookMetrics(registry).record_call)
        client = Client(core.api)
        server.handlers |= {"/no": saying(allowed=False), "/yes": saying(), "/broken": fails_within}
        hooks = [{"clientConfig": server.config(path), "rules": [CONFIG_MAPS]} for path in ("/yes", "/broken")]
        await install(core.api, "mutating", hooks[0], hooks[1] | {"failurePolicy": "Ignore"})
        await install(core.api, "validating", {"clientConfig": server.config("/no"), "rules": [CONFIG_MAPS]})
        await refused(client.create("configmaps", CONFIG_MAP))
    shown = generate_latest(registry).decode()
    prefix, place = "apiserver_admission_webhook", 'operation="CREATE"'
    for line in (
        f'{prefix}_admission_duration_seconds_count{{name="h0.example.com",{place},rejected="false",type="admit"}} 1.0',
        f'{prefix}_request_total{{code="400",name="h0.example.com",{place},rejected="true",type="validating"}} 1.0',
        f'{prefix}_fail_open_count{{name="h1.example.com",type="admit"}} 1.0',
        f'{prefix}_rejection_count{{error_type="no_error",name="h0.example.com",{place},rejection_code="400",'
        'type="validating"} 1.0',
    ):
        assert line in shown, shown
