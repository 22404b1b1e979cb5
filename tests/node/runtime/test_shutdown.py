"""What containers get when their runtime stops."""

import asyncio
import json
import signal
import sys

import pytest

from minik8s.node.runtime.shutdown import GRACE_PERIOD, PRE_STOP_HANDLER, SIDECAR_INDEX, grace_period_s
from minik8s.node.runtime.shutdown_files import ShutdownFiles
from tests.helpers.waiting import until
from tests.node.runtime.process import running_runtime, runtime_in_process

PREPARATIONS = {
    "handler": "signal.signal(15, lambda *_: None); ready(); time.sleep(1000)",
    "init": "signal.pthread_sigmask(signal.SIG_BLOCK, [15]); ready(); signal.sigwait([15]); time.sleep(1000)",
    "deaf": "ready(); time.sleep(1000)",
}


@pytest.mark.parametrize(("annotation", "expected_s"), [("30", 30), ("3600", 60), ("0", 2), ("", 60), ("soon", 60)])
def test_grace_period_is_that_of_the_pod_within_limits(annotation, expected_s):
    assert grace_period_s(annotation, 60) == expected_s


@pytest.mark.long
def test_runtime_waits_for_programs_that_notice_the_signal_until_it_is_hurried(tmp_path):
    files = ShutdownFiles(tmp_path / "root")

    async def main() -> None:
        async with running_runtime(tmp_path, "--stop-grace", "600") as runtime:
            sandbox = runtime.sandbox_config("db")
            sandbox_id = await runtime.client.run_sandbox(sandbox)
            for name, grace_s in (("handler", "3"), ("init", "500"), ("deaf", "500")):
                script = f"import signal, time; ready = lambda: print(flush=True); {PREPARATIONS[name]}"
                command = (sys.executable, "-c", script)
                await runtime.launch(sandbox_id, sandbox, name, *command, annotations={GRACE_PERIOD: grace_s})
            await until(lambda: all(runtime.log_text("db", name) for name in PREPARATIONS))
            runtime.process.send_signal(signal.SIGTERM)
            await until(files.read_notes)
            runtime.process.send_signal(signal.SIGTERM)
            await until(lambda: len(files.read_notes()) >= 3)
            files.hurry()
            assert await runtime.process.wait() == 0

    asyncio.run(main())
    assert sorted(files.read_notes()) == [
        "killing container handler of pod default/db, which did not stop within 3 s",
        "waiting up to 3 s for container handler of pod default/db to stop",
        "waiting up to 500 s for container init of pod default/db to stop",
    ]


SERVER = """import http.server, os, signal
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        print("hook", self.path, flush=True)
        self.send_error(500)
    def log_message(self, *_): pass
signal.signal(signal.SIGTERM, lambda *_: (print("stop", flush=True), os._exit(0)))
server = http.server.HTTPServer(("", 8080), Handler)
print("ready", flush=True)
server.serve_forever()
"""
GET = (
    "import http.client; c = http.client.HTTPConnection('127.0.0.1', 8080); c.request('GET', '/exec'); c.getresponse()"
)
HOOKS = {
    "exec": ({"exec": {"command": ["python3", "-c", GET]}}, "60"),
    "http": ({"httpGet": {"path": "/get", "port": "web"}}, "60"),
    "missing": ({"exec": {"command": ["/no/such/program"]}}, "60"),
    "slow": ({"sleep": {"seconds": 1000}}, "3"),
}


@pytest.mark.long
@pytest.mark.own_node
def test_pre_stop_hooks_run_before_the_signal_and_within_the_grace_period(tmp_path):
    async def main() -> dict[str, list[str]]:
        async with runtime_in_process(tmp_path, stop_grace_s=60) as runtime:
            for pod, (hook, grace_s) in HOOKS.items():
                annotations = {GRACE_PERIOD: grace_s, "io.kubernetes.container.preStopHandler": json.dumps(hook)}
                annotations["io.kubernetes.container.ports"] = '[{"name": "web", "containerPort": 8080}]'
                sandbox = runtime.sandbox_config(pod)
                sandbox_id = await runtime.client.run_sandbox(sandbox)
                await runtime.launch(sandbox_id, sandbox, "m", "python3", "-c", SERVER, annotations=annotations)
            await until(lambda: all(map(runtime.log_text, HOOKS)))
        return {pod: runtime.log_text(pod).replace("stdout F ", "").splitlines()[1:] for pod in HOOKS}

    logs = asyncio.run(main())
    assert logs == {
        "exec": ["hook /exec", "stop"],
        "http": ["hook /get", "stop"],
        "missing": ["stop"],
        "slow": ["stop"],
    }
    notes = ShutdownFiles(tmp_path / "root").read_notes()
    assert "the preStop hook of container m of pod default/slow did not end within 3 s" in notes
    assert "the preStop hook of container m of pod default/missing has failed" in notes


SAVES_WHEN_TOLD = """import os, time
print("ready", flush=True)
while not os.path.exists("/tmp/stop"):
    time.sleep(0.02)
time.sleep(3)
print("saved", flush=True)
"""
NEEDS_SIDECARS = """import os, signal, socket, sys, time
port, needed = int(sys.argv[1]), map(int, sys.argv[2:])
server = socket.create_server(("", port))
signal.pthread_sigmask(signal.SIG_BLOCK, [15])
print("ready", flush=True)
signal.sigwait([15])
for other in needed:
    time.sleep(0.5)
    socket.create_connection(("127.0.0.1", other))
print("saved", flush=True)
"""


@pytest.mark.long
@pytest.mark.own_node
def test_programs_save_their_data_after_their_hook_and_before_their_sidecars_end(tmp_path):
    hook = json.dumps({"exec": {"command": ["touch", "/tmp/stop"]}})
    containers = {
        "first": ([NEEDS_SIDECARS, "8001"], {SIDECAR_INDEX: "0"}),
        "second": ([NEEDS_SIDECARS, "8002", "8001"], {SIDECAR_INDEX: "2"}),
        "main": ([NEEDS_SIDECARS, "8003", "8001", "8002"], {}),
        "deaf": ([SAVES_WHEN_TOLD], {PRE_STOP_HANDLER: hook}),
    }

    async def main() -> dict[str, str]:
        async with runtime_in_process(tmp_path, stop_grace_s=60) as runtime:
            sandbox = runtime.sandbox_config("db")
            sandbox_id = await runtime.client.run_sandbox(sandbox)
            for name, (args, annotations) in containers.items():
                await runtime.launch(sandbox_id, sandbox, name, "python3", "-c", *args, annotations=annotations)
            await until(lambda: all(runtime.log_text("db", name) for name in containers))
        return {name: runtime.log_text("db", name).split()[-1] for name in containers}

    assert asyncio.run(main()) == dict.fromkeys(containers, "saved")


@pytest.mark.long
@pytest.mark.own_node
def test_hurried_shutdown_runs_no_hook(tmp_path):
    hook, _ = HOOKS["exec"]

    async def main() -> str:
        async with runtime_in_process(tmp_path, stop_grace_s=60) as runtime:
            sandbox = runtime.sandbox_config("web")
            sandbox_id = await runtime.client.run_sandbox(sandbox)
            annotations = {PRE_STOP_HANDLER: json.dumps(hook)}
            await runtime.launch(sandbox_id, sandbox, "m", "python3", "-c", SERVER, annotations=annotations)
            await until(lambda: runtime.log_text("web"))
            ShutdownFiles(tmp_path / "root").hurry()
        return runtime.log_text("web")

    assert "hook" not in asyncio.run(main())


COUNTS_SIGNALS = """import signal
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM, signal.SIGUSR1])
print("ready", flush=True)
while True:
    print(signal.sigwait([signal.SIGTERM, signal.SIGUSR1]).name, flush=True)
"""


@pytest.mark.long
@pytest.mark.own_node
def test_program_that_is_stopping_already_gets_neither_a_second_signal_nor_its_hook(tmp_path):
    hook = json.dumps({"exec": {"command": ["sh", "-c", "kill -USR1 1"]}})

    async def main() -> str:
        async with runtime_in_process(tmp_path, stop_grace_s=60) as runtime:
            sandbox = runtime.sandbox_config("web")
            sandbox_id = await runtime.client.run_sandbox(sandbox)
            annotations = {PRE_STOP_HANDLER: hook, GRACE_PERIOD: "3"}
            container = await runtime.launch(
                sandbox_id, sandbox, "m", "python3", "-c", COUNTS_SIGNALS, annotations=annotations
            )
            await until(lambda: runtime.log_text("web"))
            deletion = asyncio.create_task(runtime.client.stop_container(container, 600))
            await until(lambda: "SIGTERM" in runtime.log_text("web"))
            deletion.cancel()
            await asyncio.wait([deletion])
        return runtime.log_text("web")

    assert asyncio.run(main()).replace("stdout F ", "").split() == ["ready", "SIGTERM"]
    notes = ShutdownFiles(tmp_path / "root").read_notes()
    assert "waiting up to 3 s for container m of pod default/web to stop" in notes
