"""Finds out why a probe of a container fails, and which changes of its fields resolve it. Pure."""

import re
from typing import Any

from minik8s.why.spec_edits import REMOVE, SET, FieldEdit

Document = dict[str, Any]
_HANDLERS = ("httpGet", "tcpSocket", "grpc")
FIELDS = {"Liveness": "livenessProbe", "Readiness": "readinessProbe", "Startup": "startupProbe"}


def suggest_probe_fixes(container: Document, field: str, message: str) -> tuple[str, list[FieldEdit]]:
    """Returns an assumption about the program, and the changes of a failing probe that help if it is true.

    Paths begin in the container. Returns "" and no changes if the message points to no mistake in the probe.
    """
    probe = container.get(field) or {}
    handler = next((name for name in _HANDLERS if probe.get(name)), "")
    if "timeout" in message.lower() or "deadline exceeded" in message or "timed out" in message:
        timeout = probe.get("timeoutSeconds") or 1
        edits = [FieldEdit((field, "timeoutSeconds"), 10 * timeout)]
        if (probe.get("periodSeconds") or 10) < 10 * timeout:
            edits.append(FieldEdit((field, "periodSeconds"), 10 * timeout))
        return f"the program only needs more than {timeout} s to answer", edits
    if not handler:
        return "", []
    port, ports = probe[handler].get("port"), container.get("ports") or []
    known = {each.get("name") for each in ports} | {each["containerPort"] for each in ports}
    if ports and port not in known and (isinstance(port, str) or "refused" in message):
        right = ports[0]["containerPort"]
        return f"the program listens on the declared port {right}", [FieldEdit((field, handler, "port"), right)]
    if "HTTP response to HTTPS client" in message:
        return "the program should answer without TLS", [FieldEdit((field, "httpGet", "scheme"), "HTTP")]
    if "malformed HTTP response" in message or "HTTP request to an HTTPS server" in message:
        return "the program should answer with TLS", [FieldEdit((field, "httpGet", "scheme"), "HTTPS")]
    if handler == "httpGet" and re.search(r"statuscode: 4\d\d", message):
        path = probe["httpGet"].get("path") or "/"
        edits = [FieldEdit((field, "httpGet"), action=REMOVE), FieldEdit((field, "tcpSocket"), {"port": port}, SET)]
        return f"an open port is enough as a check, instead of the path {path}", edits
    if "refused" in message and field == "livenessProbe" and not container.get("startupProbe"):
        startup = {handler: probe[handler], "periodSeconds": 5, "failureThreshold": 60}
        return "the program only needs more time to start", [FieldEdit(("startupProbe",), startup)]
    return "", []
