"""What probes and hooks do, against stock servers."""

import asyncio
import socket

import grpc
import msgspec
import pytest

from minik8s.api.core_v1 import Container, LifecycleHandler, Probe
from minik8s.node.kubelet.probes import handlers
from minik8s.node.kubelet.probes.handlers import HandlerResult, HandlerRunner, HandlerTargetContainer, HookError
from minik8s.node.kubelet.runtime.cri import CriClient, CriError
from minik8s.wire.grpc.health_pb2 import HealthCheckRequest, HealthCheckResponse
from tests.helpers.ports import free_port
from tests.node.kubelet.probing import TARGET


async def check(request: HealthCheckRequest, context: grpc.aio.ServicerContext) -> HealthCheckResponse:
    """Answers as the service's name says."""
    if request.service == "silent":
        await asyncio.sleep(1000)
    if request.service == "unknown":
        await context.abort(grpc.StatusCode.NOT_FOUND, "unknown service")
    return HealthCheckResponse(status=request.service or "SERVING")


def ask(port: int, service: str | None, timeout_s: int = 10, *, probed: int | None = None) -> HandlerResult:
    """What a gRPC probe says of a server whose only service is health, at `port`; if there is no service, of none."""

    async def main() -> HandlerResult:
        server = grpc.aio.server()
        method = grpc.unary_unary_rpc_method_handler(
            check, HealthCheckRequest.FromString, HealthCheckResponse.SerializeToString
        )
        name = "another" if service == "stranger" else "grpc.health.v1.Health"
        server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler(name, {"Check": method})])
        if service is not None:
            server.add_insecure_port(f"127.0.0.1:{port}")
        await server.start()
        probe = msgspec.convert(
            {"grpc": {"port": probed or port, "service": service}, "timeoutSeconds": timeout_s}, Probe
        )
        try:
            return await HandlerRunner(CriClient("unix:///nonesuch")).run_probe(
                probe, HandlerTargetContainer(Container("c"), "c0", "127.0.0.1")
            )
        finally:
            await server.stop(None)

    return asyncio.run(main())


@pytest.mark.parametrize(
    ("service", "expected"),
    [
        ("", None),
        ("SERVING", None),
        ("NOT_SERVING", 'service unhealthy (responded with "NOT_SERVING")'),
        ("UNKNOWN", 'service unhealthy (responded with "UNKNOWN")'),
        ("unknown", "error: health rpc probe failed: rpc error: code = NotFound desc = unknown service"),
        ("stranger", "error: this server does not implement the grpc health protocol (grpc.health.v1.Health): "),
        (None, 'error: failed to connect service at "127.0.0.1:'),
    ],
)
def test_grpc_probe_result_follows_the_health_check_response(service, expected):
    answer = ask(free_port(), service)
    assert answer.result == ("failure" if expected else "success")
    assert answer.text.startswith(expected or "")


def test_grpc_probe_fails_after_its_timeout():
    assert ask(free_port(), "silent", timeout_s=1) == HandlerResult(
        "failure", "timeout: health rpc did not complete within 1s"
    )


def test_grpc_probe_uses_the_remapped_port_in_rootless_mode(monkeypatch):
    port, pod_port = free_port(), free_port()
    monkeypatch.setattr(handlers, "reachable_port", lambda ip, asked: port if asked == pod_port else asked)
    assert ask(port, "SERVING", probed=pod_port) == HandlerResult("success")


class Commands(CriClient):
    """Answers a command of one word: `0` and `1` are exit codes, others codes of errors."""

    def __init__(self) -> None:
        super().__init__("unix:///nonesuch")
        self.times_s: list[float | None] = []

    async def exec_sync(self, container_id, command, timeout_s):
        self.times_s.append(timeout_s)
        if not command[0].isdigit():
            raise CriError(command[0], "broken")
        return int(command[0]), b"said"


@pytest.mark.parametrize(
    ("command", "expected", "times"),
    [
        ("0", HandlerResult("success", "said"), 1),
        ("1", HandlerResult("failure", "said"), 1),
        ("137", HandlerResult("failure", "said"), 1),
        ("$(CODE)", HandlerResult("failure", "said"), 1),
        ("DEADLINE_EXCEEDED", HandlerResult("failure", 'command timed out: "DEADLINE_EXCEEDED" timed out after 1s'), 1),
        # Nothing is known of the container: it is neither well nor ill.
        ("INTERNAL", HandlerResult("unknown", "broken"), 3),
    ],
)
def test_exec_probe_result_follows_the_exit_code_of_the_command(command, expected, times):
    cri = Commands()
    probe = msgspec.convert({"exec": {"command": [command]}}, Probe)
    container = msgspec.convert({"name": "c", "env": [{"name": "CODE", "value": "1"}]}, Container)
    assert asyncio.run(HandlerRunner(cri).run_probe(probe, HandlerTargetContainer(container, "c0", ""))) == expected
    assert cri.times_s == [1] * times


def test_hook_command_has_no_probe_timeout():
    cri = Commands()
    asyncio.run(HandlerRunner(cri).run_hook(msgspec.convert({"exec": {"command": ["0"]}}, LifecycleHandler), TARGET))
    assert cri.times_s == [None]
    with pytest.raises(HookError, match="command '1' exited with 1: said"):
        asyncio.run(
            HandlerRunner(cri).run_hook(msgspec.convert({"exec": {"command": ["1"]}}, LifecycleHandler), TARGET)
        )


@pytest.mark.parametrize(
    ("port", "listens", "result"), [("web", True, "success"), ("web", False, "failure"), ("other", True, "unknown")]
)
def test_tcp_probe_succeeds_if_its_host_accepts_a_connection(port, listens, result):
    with socket.socket() as server:
        server.bind(("127.0.0.1", 0))
        if listens:
            server.listen()
        ports = [{"name": "web", "containerPort": server.getsockname()[1]}]
        target = HandlerTargetContainer(msgspec.convert({"name": "c", "ports": ports}, Container), "c0", "127.78.1.9")
        probe = msgspec.convert({"tcpSocket": {"host": "127.0.0.1", "port": port}, "timeoutSeconds": 60}, Probe)
        assert asyncio.run(HandlerRunner(Commands()).run_probe(probe, target)).result == result


def test_probe_that_fails_during_a_backup_is_repeated_after_its_pause():
    with socket.socket() as server:
        server.bind(("127.0.0.1", 0))

        def resume(duration_s: float) -> bool:
            server.listen()
            return True

        probe = msgspec.convert({"tcpSocket": {"port": server.getsockname()[1]}}, Probe)
        runner = HandlerRunner(CriClient("unix:///nonesuch"), resume)
        result = asyncio.run(runner.run_probe(probe, HandlerTargetContainer(Container("c"), "c0", "127.0.0.1")))
    assert result.result == "success"
