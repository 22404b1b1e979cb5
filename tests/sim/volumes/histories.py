"""Generates the history of a cluster's volumes from a seed, and has the oracle judge each step."""

import asyncio
import random
from collections.abc import Collection
from contextlib import suppress
from dataclasses import replace
from itertools import count
from pathlib import Path

from minik8s.node.kubelet.lifecycle.launch_error import LaunchError
from tests.sim.volumes.machine import NODES, RELEASES, Claim, Machine, Pause, Writer
from tests.sim.volumes.oracle import FILE, Oracle, read

_STEPS = 50
_MODES = ("ReadWriteOnce", "ReadWriteOnce", "ReadWriteOnce", "ReadWriteOncePod", "ReadWriteMany", "ReadOnlyMany")
_OTHER_MODES = ((), (), ("ReadOnlyMany",), ("ReadWriteMany",))
_STEPS_OF_START_MAX = 8  # calls of the API and of the runtime
_NAMES = ("one", "two", "three", "four")  # of volumes; a name can be used again


class History:
    """`locked` is a directory of the machine in which the kubelets may create nothing."""

    def __init__(self, seed: int, directory: Path, locked: Path) -> None:
        self.log: list[str] = []
        self._rng = random.Random(seed)
        self._machine = Machine(directory, self._rng.choice(RELEASES))
        self._oracle = Oracle(self._machine)
        self._numbers = count()
        self._pause_share = 0.25  # of the starts
        self._starts: dict[str, tuple[Pause, asyncio.Task[None]]] = {}  # of the paused kubelets
        (directory / "shared").mkdir()
        self._paths = [locked / "data"] * 4 + [locked / "data/inner", locked / "other", directory / "shared"]

    async def run(self) -> None:
        """Takes random steps, which the oracle judges, and checks that no pod waits once all faults have ended."""
        machine = self._machine
        steps = {
            self._create_volume: 4, self._delete_volume: 2, self._create_pod: 5, self._replace_pod: 6,
            self._delete_pod: 2, self._write: 8, self._crash_container: 3, self._cut_node: 2, self._kill_kubelet: 1,
            self._repair_node: 3, self._remove_node: 0.5, self._upgrade: 2, self._change_volume: 3,
        }  # fmt: skip
        self.log.append(f"release {machine.release}")
        for node in NODES:
            machine.start_kubelet(node)
        for step in self._rng.choices(list(steps), list(steps.values()), k=_STEPS):
            machine.now_s += 1
            await step()
            for node in self._rng.sample(NODES, 2):  # The third kubelet lags.
                await self._sync(node)

        while machine.release != "current":
            await self._upgrade()
        await self._repair_all()
        waiting = [writer.name for writer in machine.writers if not writer.is_running]
        assert not waiting, f"{waiting} wait although no outdated pod is left: {machine.events[-1]}"

    async def _sync(self, node: str) -> None:
        """Does what the kubelet does for each of its pods. A container needs time to stop."""
        machine = self._machine
        if node not in machine.kubelets or node in self._starts:
            return
        is_cut = node in machine.cut_nodes
        writers = [writer for writer in machine.writers if writer.node == node]
        for writer in writers:
            writer.known_state = writer.known_state if is_cut else writer.state
        for writer in writers:
            if writer.known_state == "living" and not writer.is_running:
                await self._start_or_pause(writer)
                if node in self._starts:
                    return
            elif writer.known_state in ("terminating", "deleted") and self._rng.random() < 0.4:
                self.log.append(f"{writer.uid} is gone")
                machine.remove_pod(writer)

    async def _start_or_pause(self, writer: Writer) -> None:
        """Starts a container. Its kubelet can be paused at any step of that, until the node is repaired."""
        machine = self._machine
        node = writer.node
        if self._rng.random() >= self._pause_share:
            await self._start(writer, earlier=())
            return
        pause = machine.pauses[node] = Pause(self._rng.randint(1, _STEPS_OF_START_MAX))
        start = asyncio.create_task(
            self._start(writer, earlier=[other for other in machine.writers if other.is_running])
        )
        start.add_done_callback(lambda _: pause.has_begun.set())
        await pause.has_begun.wait()
        del machine.pauses[node]
        if start.done():
            await start
        else:
            self.log.append(f"pause {node} while it starts {writer.uid}")
            self._starts[node] = pause, start
            self._note_mount(writer)

    async def _end_pause(self, node: str, *, is_killed: bool = False) -> None:
        if node not in self._starts:
            return
        pause, start = self._starts.pop(node)
        if is_killed:
            start.cancel()
        pause.has_ended.set()
        with suppress(asyncio.CancelledError):
            await start

    async def _start(self, writer: Writer, *, earlier: Collection[Writer]) -> None:
        machine = self._machine
        before_upgrade = writer.directory if writer.release != machine.release else None
        has_started = await machine.start_container(writer)
        self._note_mount(writer)
        if has_started:
            self.log.append(f"{writer.uid} starts on {writer.directory}")
            writer.release = machine.release
            self._oracle.started(writer, read_before_upgrade=read(before_upgrade), earlier=earlier)

    def _note_mount(self, writer: Writer) -> None:
        if directory := self._machine.linked_directory(writer):
            self._oracle.mounted(writer, directory)

    async def _create_volume(self) -> None:
        machine = self._machine
        name = self._rng.choice(_NAMES)
        if name not in machine.claims:
            path = self._rng.choice(self._paths)
            only_node = self._rng.choice(NODES) if self._rng.random() < 0.1 else ""
            uid = f"claim-{next(self._numbers)}"
            claim = Claim(name, uid, path, self._rng.choice(_MODES), machine.release, machine.now_s, only_node)
            claim.is_on_linux = not only_node and self._rng.random() < 0.1
            claim.other_modes = () if claim.mode == "ReadWriteOncePod" else self._rng.choice(_OTHER_MODES)
            machine.claims[name] = claim
            self._oracle.claims.append(claim)
            self.log.append(f"create {claim}")

    async def _change_volume(self) -> None:
        """Gives a volume a nodeAffinity, releases it, binds it again, or deletes it and applies it again."""
        machine = self._machine
        claim = machine.claims.get(self._rng.choice(_NAMES))
        if claim is None or machine.release != "current":
            return
        is_used = any(writer.claim is claim for writer in machine.writers)
        if claim.is_released:
            claim.is_released = False
            claim.bindings += 1
        elif not (claim.only_node or claim.is_on_linux) and (is_used or self._rng.random() < 0.3):
            claim.only_node = self._rng.choice(NODES)
        elif not is_used and self._rng.random() < 0.5:
            claim.is_released = True
        elif not is_used:
            uid = f"claim-{next(self._numbers)}"
            claim = machine.claims[claim.name] = replace(claim, uid=uid, release="current", created_s=machine.now_s)
            self._oracle.claims.append(claim)
        self.log.append(f"change {claim}")

    async def _delete_volume(self) -> None:
        machine = self._machine
        name = self._rng.choice(_NAMES)
        if all(writer.claim.name != name for writer in machine.writers) and machine.claims.pop(name, None):
            self.log.append(f"delete the volume {name}")

    async def _create_pod(self, predecessor: Writer | None = None) -> None:
        machine = self._machine
        claims = (
            [predecessor.claim]
            if predecessor
            else [claim for claim in machine.claims.values() if not claim.is_released]
        )
        if claims:
            claim = self._rng.choice(claims)
            number = next(self._numbers)
            is_name_free = predecessor and predecessor.state == "deleted"
            name = predecessor.name if predecessor and is_name_free else f"pod-{number}"
            node = claim.only_node or self._rng.choice(NODES)
            writer = Writer(name, claim, node, is_read_only=self._rng.random() < 0.15, generation=number)
            machine.writers.append(writer)
            self.log.append(f"create {writer.uid} for {claim.name} on {node}")

    async def _delete_pod(self) -> Writer | None:
        writer = self._pick([writer for writer in self._machine.writers if writer.state == "living"])
        if writer:
            writer.state = self._rng.choice(["terminating", "deleted"])
            self.log.append(f"{writer.uid} is {writer.state}")
        return writer

    async def _replace_pod(self) -> None:
        if writer := await self._delete_pod():
            await self._create_pod(writer)

    async def _write(self) -> None:
        if writer := self._pick(
            [writer for writer in self._machine.writers if writer.is_running and not writer.is_read_only]
        ):
            assert writer.directory is not None
            text = f"row-{next(self._numbers)}"
            if self._rng.random() < 0.3:  # It also deletes the files of the volumes within its own.
                for file in writer.directory.rglob(FILE):
                    file.unlink()
            (writer.directory / FILE).write_text(text)
            self.log.append(f"{writer.uid} writes {text}")
            self._oracle.wrote(writer, text)

    async def _crash_container(self) -> None:
        if writer := self._pick(self._machine.writers):
            writer.is_running = False
            self.log.append(f"{writer.uid} crashes")

    async def _cut_node(self) -> None:
        self._machine.cut_nodes.add(node := self._rng.choice(NODES))
        self.log.append(f"cut {node}")

    async def _kill_kubelet(self) -> None:
        self._machine.kubelets.pop(node := self._rng.choice(NODES), None)
        await self._end_pause(node, is_killed=True)
        self.log.append(f"kill the kubelet of {node}")

    async def _remove_node(self) -> None:
        await self._end_pause(node := self._rng.choice(NODES), is_killed=True)
        self._machine.remove_node(node)
        self.log.append(f"remove {node}")

    async def _repair_node(self, node: str = "") -> None:
        machine = self._machine
        node = node or self._rng.choice(NODES)
        self.log.append(f"repair {node}")
        machine.cut_nodes.discard(node)
        await self._end_pause(node)
        if node not in machine.kubelets:
            machine.start_kubelet(node)
        for writer in machine.writers:
            if writer.node == node and writer.directory:
                with suppress(LaunchError):
                    await machine.refresh_volumes(writer)
                self._note_mount(writer)

    async def _repair_all(self) -> None:
        machine = self._machine
        self._pause_share = 0
        for node in NODES:
            await self._end_pause(node)
        for writer in [writer for writer in machine.writers if writer.state != "living"]:
            machine.remove_pod(writer)
        for node in NODES:
            await self._repair_node(node)
            await self._sync(node)

    async def _upgrade(self) -> None:
        """Replaces the kubelets one after the other. With `down` and `up`, all containers start again."""
        machine = self._machine
        if machine.release == "current":
            return
        machine.release = self._rng.choice(RELEASES[RELEASES.index(machine.release) + 1 :])
        is_live = self._rng.random() < 0.5
        self.log.append(f"upgrade to {machine.release}, {'live' if is_live else 'with a restart'}")
        machine.kubelets.clear()
        for writer in machine.writers:
            writer.is_running &= is_live
        for node in self._rng.sample(NODES, len(NODES)):
            await self._repair_node(node)

    def _pick(self, writers: list[Writer]) -> Writer | None:
        return self._rng.choice(writers) if writers else None
