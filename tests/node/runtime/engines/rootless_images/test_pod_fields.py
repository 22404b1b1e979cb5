"""The engine `process` gives a pod what its fields ask for, or refuses it."""

import asyncio
import socket
from pathlib import Path

import pytest

from minik8s.node.kubelet.runtime.cri import CriError
from minik8s.node.runtime.engines.engine import EngineOptions
from minik8s.wire.cri import api_pb2 as cri
from tests.helpers.ports import free_port
from tests.helpers.waiting import until
from tests.node.runtime.process import OWN_PROCESSES, Runtime, runtime_in_process

pytestmark = pytest.mark.long

NODE_IP = "127.77.255.1"
SERVER = """
import socket
tcp = socket.create_server(("", 1023))
udp = socket.socket(type=socket.SOCK_DGRAM)
udp.bind(("", 1023))
tcp.accept()[0].sendall(b"tcp")
udp.sendto(b"udp", udp.recvfrom(9)[1])
tcp.accept()
"""


def play(home: Path, scenario, **fields) -> None:
    """Calls `scenario(runtime, launch)` with a pod `web` that has these fields."""

    async def main() -> None:
        async with asyncio.timeout(120), runtime_in_process(home) as runtime:
            pod = runtime.sandbox_config("web")
            pod.MergeFrom(cri.PodSandboxConfig(**fields))
            sandbox = await runtime.client.run_sandbox(pod)

            async def launch(name: str, *command: str, mounts=(), **security) -> str:
                linux = cri.LinuxContainerConfig(security_context={"namespace_options": OWN_PROCESSES, **security})
                return await runtime.launch(sandbox, pod, name, *command, linux=linux, mounts=mounts)

            await scenario(runtime, launch)

    asyncio.run(main())


async def output_of(runtime: Runtime, launch, name: str, script: str, **fields) -> list[str]:
    await runtime.ended("uid-web", await launch(name, "sh", "-c", f"exec 2>/dev/null; {script}", **fields))
    return runtime.log_text("web", name).replace("stdout F ", "").splitlines()


def test_containers_share_the_memory_and_the_sysctls_of_their_pod(tmp_path: Path) -> None:
    async def scenario(runtime, launch) -> None:
        await output_of(runtime, launch, "a", "echo shared >/dev/shm/note")
        script = "cat /dev/shm/note /proc/sys/net/ipv4/tcp_fin_timeout; stat -fc %T /dev/shm"
        assert await output_of(runtime, launch, "b", script) == ["shared", "17", "tmpfs"]

    play(tmp_path, scenario, linux={"sysctls": {"net.ipv4.tcp_fin_timeout": "17"}})


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"linux": {"sysctls": {"net.ipv4.tcp_fin_timeout": "soon"}}}, 'tcp_fin_timeout to "soon"'),
        ({"linux": {"sysctls": {"vm.swappiness": "no number"}}}, "not in a separate kernel namespace"),
        ({"port_mappings": [{"container_port": 80, "host_port": 8080, "protocol": "SCTP"}]}, "--engine oci"),
        ({"port_mappings": [{"container_port": 80, "host_port": 8080, "host_ip": "127.0.0.2"}]}, "--engine oci"),
    ],
)
def test_sysctl_or_host_port_that_cannot_be_given_is_refused(tmp_path: Path, fields: dict, message: str) -> None:
    async def scenario(runtime, launch) -> None:
        with pytest.raises(CriError, match=message):
            await launch("m", "true")

    play(tmp_path, scenario, **fields)


def test_default_seccomp_profile_binds_the_program_and_its_commands(tmp_path: Path) -> None:
    script = (
        "unshare -U true && echo unshared; setarch -R true && echo changed; python3 -c 'import socket, threading; "
        "socket.socket(); threading.Thread(target=print, args=[1]).start()'"
    )
    profile = {"profile_type": "RuntimeDefault"}

    async def scenario(runtime, launch) -> None:
        assert await output_of(runtime, launch, "open", script) == ["unshared", "changed", "1"]
        assert await output_of(runtime, launch, "bound", script, seccomp=profile) == ["1"]
        sleeper = await launch("sleeper", "sleep", "1000", seccomp=profile)
        assert await runtime.client.exec_sync(sleeper, ["sh", "-c", f"exec 2>/dev/null; {script}"], 60) == (0, b"1\n")

    play(tmp_path, scenario)


def test_mount_that_should_reach_the_node_fails_instead_of_staying_in_its_container(tmp_path: Path) -> None:
    async def scenario(runtime, launch) -> None:
        for propagation, expected in (("PROPAGATION_PRIVATE", ["mounted"]), ("PROPAGATION_BIDIRECTIONAL", [])):
            mounts = [cri.Mount(container_path="/v", host_path=str(tmp_path / "v"), propagation=propagation)]
            script = "mount -t tmpfs tmpfs /v && echo mounted"
            assert await output_of(runtime, launch, propagation, script, mounts=mounts, privileged=True) == expected

    play(tmp_path, scenario)


def test_host_port_leads_from_the_address_of_the_node_to_the_pod(tmp_path: Path) -> None:
    address = NODE_IP, free_port(NODE_IP)
    mappings = [{"container_port": 1023, "host_port": address[1], "protocol": name} for name in ("TCP", "UDP")]

    def ask(kind: socket.SocketKind) -> bytes:
        with socket.socket(type=kind) as client:
            client.settimeout(1 if kind == socket.SOCK_DGRAM else 60)
            try:
                client.connect(address)
                client.send(b"?" if kind == socket.SOCK_DGRAM else b"")
                return client.recv(9)
            except OSError:
                return b""

    async def scenario(runtime, launch) -> None:
        await launch("m", "python3", "-c", SERVER)
        for kind, answer in ((socket.SOCK_STREAM, b"tcp"), (socket.SOCK_DGRAM, b"udp")):

            async def is_answered(kind=kind, answer=answer) -> bool:
                return await asyncio.to_thread(ask, kind) == answer

            await until(is_answered)

    play(tmp_path, scenario, port_mappings=mappings, annotations={"minik8s.io/node-ip": NODE_IP})


def test_runtime_without_a_table_of_policies_says_so_in_its_version(tmp_path: Path) -> None:
    async def version(options: EngineOptions) -> str:
        async with runtime_in_process(tmp_path, options) as runtime:
            return str(await runtime.client.version())

    assert "no-policies" in asyncio.run(version(EngineOptions()))
    assert "no-policies" not in asyncio.run(version(EngineOptions(policy_table=tmp_path / "table")))
