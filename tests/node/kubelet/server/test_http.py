"""Logs are served to the apiserver, and to nobody else."""

import aiohttp
import pytest

from minik8s.kit.crypto.tls import client_context
from tests.helpers.waiting import until
from tests.node.kubelet.world import World, container_state, is_ready
from tests.node.runtime.process import files_of

pytestmark = pytest.mark.long


def test_logs_are_served_only_to_the_api_server(node):
    async def scenario(w: World):
        script = "echo one; echo two; while [ ! -e go ]; do sleep 0.02; done; echo three"
        await w.create("talker", "sh", "-c", script, restartPolicy="Never")
        pod = await w.wait("talker", is_ready)
        url = f"https://127.0.0.1:{w.port}/containerLogs/default/talker/c"
        context = w.tls_of()
        async with aiohttp.ClientSession() as session:

            async def fetch(query: str = "", path: str = url) -> tuple[int, str]:
                async with session.get(path + query, ssl=context) as response:
                    return response.status, await response.text()

            async def both_written() -> bool:
                return (await fetch())[1] == "one\ntwo\n"

            await until(both_written)
            assert await fetch("?tailLines=1") == (200, "two\n")
            assert await fetch("?limitBytes=5") == (200, "one\nt")
            assert await fetch("?sinceSeconds=1000&tailLines=5") == (200, "one\ntwo\n")
            assert await fetch("?sinceTime=2100-01-01T00:00:00Z") == (200, "")
            assert (await fetch("?timestamps=true"))[1].split("\n")[0].endswith("Z one")
            assert await fetch("?previous=true") == (
                400,
                'previous terminated container "c" in pod "talker" not found\n',
            )
            assert (await fetch("?tailLines=x"))[0] == 400
            assert (await fetch(path=url.replace("talker", "other")))[0] == 404
            assert (await fetch(path=url[:-1] + "d"))[0] == 404
            assert (await fetch(path=url.replace("containerLogs", "run")))[0] == 501
            async with session.get(url + "?follow=true", ssl=context) as response:
                assert await response.content.readline() == b"one\n"
                container = container_state(pod).containerID.removeprefix("minik8s://")
                (files_of(node.home / "root/containers" / container) / "go").touch()
                assert await response.content.read() == b"two\nthree\n"
            stranger = client_context(w.authority.issue("stranger", user="someone"))
            async with session.get(url, ssl=stranger) as response:
                assert response.status == 403

    node.run(scenario)


def test_previous_log_is_that_of_the_last_state(node):
    async def scenario(w: World):
        script = "echo >>runs; n=$(wc -l <runs); echo run $n; exit $n"
        mounted = {"volumeMounts": [{"name": "v", "mountPath": "/data"}], "workingDir": "/data"}
        await w.create("crasher", "sh", "-c", script, container=mounted, volumes=[{"name": "v", "emptyDir": {}}])
        url = f"https://127.0.0.1:{w.port}/containerLogs/default/crasher/c?previous=true"

        def last_crash(pod) -> int:
            status = pod.status and pod.status.containerStatuses and container_state(pod)
            is_waiting = status and status.state.waiting and status.restartCount >= 3
            return status.lastState.terminated.exitCode if is_waiting else 0

        async with aiohttp.ClientSession() as session:
            number = last_crash(await w.wait("crasher", last_crash))
            async with session.get(url, ssl=w.tls_of()) as response:
                # A further crash may have followed.
                assert int((await response.text()).removeprefix("run ")) >= number

    node.run(scenario)
