"""The page of a large cluster in a browser, with 100 changes of pods each second.

`recorded` is the HTML file of a whole run, in which each frame goes to another moment. `live` is the page of
`minik8s ui`, whose server reads the same objects and changes from an API server of this benchmark.

    scripts/bench ui [--nodes 1000] [--pods 10000] [--minutes 5] [--seconds 15]
"""

import argparse
import asyncio
import itertools
import json
import random
import re
import statistics
import sys
import tempfile
import time
import uuid
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from aiohttp import web

from minik8s.cluster.processes.process_identity import memory_kib
from minik8s.kit.data.json_tree import apply_merge_patch
from minik8s.tools.ui.render import render_page
from tests.bench.samples import POD
from tests.tools.ui.browser import Browser, chromium
from tests.tools.ui.documents import many_pods

CHANGES_PER_S = 100
_STAMPS_EVERY = 50  # changes
_SETTLE_S = 1.0
_MIB = 1 << 20
Document = dict[str, Any]
Figures = dict[str, float]

# A frame after that with the first node, so that this one has been painted.
_NOTE_FIRST_VIEW = """
const look = () => {
  if (document.querySelector("#state .node")) window.firstViewMs = performance.now();
  else requestAnimationFrame(look);
};
look();
"""
# The times of frames and views, and how old each stamp is when it appears among the changes of the selected object.
_SAMPLE = """
const [isStepping] = arguments;
const sample = window.sample = {frames: [], views: 0, delays: []};
const shown = () => [...document.querySelectorAll("#object .changes ins")].map((each) => each.textContent);
const stamps = () => shown().filter((text) => /^\\d{13}$/.test(text));
const seen = new Set(stamps());
let view = "";
const look = (ms) => {
  sample.frames.push(ms);
  const now = document.querySelector("#state h2").textContent;
  if (now !== view) sample.views += 1;
  view = now;
  for (const stamp of stamps()) {
    if (!seen.has(stamp)) sample.delays.push(Date.now() - Number(stamp));
    seen.add(stamp);
  }
  const key = Math.floor(sample.frames.length / 150) % 2 ? "ArrowRight" : "ArrowLeft";
  if (isStepping) document.getElementById("axis").dispatchEvent(new KeyboardEvent("keydown", {key}));
  requestAnimationFrame(look);
};
requestAnimationFrame(look);
"""
_SELECT = "document.querySelector('#list .row button').click()"


def generate(nodes: int, pods: int, seconds: int) -> Document:
    """Return a run whose pods are as large as real ones, and have uids and container ids that cannot be compressed."""
    document, draw = many_pods(nodes, pods, seconds, CHANGES_PER_S), random.Random(1)
    for change in document["changes"]:
        if document["objects"][change["object"]]["kind"] != "Pod":
            continue
        part = change.get("value") or change["patch"]
        if "spec" in part:
            part["spec"] = POD["spec"] | {"nodeName": part["spec"]["nodeName"]}
        for condition in part["status"]["conditions"]:
            condition["lastTransitionTime"] = f"2026-01-01T00:00:{change['atMs'] // 1000 % 60:02.0f}Z"
        for container in part["status"]["containerStatuses"]:
            container["containerID"] = f"containerd://{draw.randbytes(32).hex()}"
    text = json.dumps(document, separators=(",", ":"))
    found: Document = json.loads(re.sub(r'"uid-\d+"', lambda uid: f'"{uuid.uuid5(uuid.NAMESPACE_OID, uid[0])}"', text))
    return found


class GeneratedApi:
    """An API server with the objects of a run. Its changes begin when all resources are watched."""

    def __init__(self, run: Document) -> None:
        self._identities = run["objects"]
        changes = run["changes"]
        self._values: dict[int, Document] = {each["object"]: each["value"] for each in changes if "value" in each}
        self._patches = [(each["object"], each["patch"]) for each in changes if "patch" in each]
        self._revision = changes[-1]["revision"]
        self._watches: dict[str, web.StreamResponse] = {}
        self._resources = {each["resource"]: each for each in self._identities}
        self.is_watched = asyncio.Event()

    @property
    def stamped(self) -> str:
        """The name of the pod whose annotation is the time of its last change."""
        return str(self._identities[self._patches[0][0]]["name"])

    async def start(self) -> web.AppRunner:
        """Listen on a free port of loopback."""
        app = web.Application()
        app.add_routes([web.get("/apis", self._groups)])
        for root in ("/api/v1", "/apis/apps/v1"):
            app.add_routes([web.get(root, self._discover), web.get(f"{root}/{{resource}}", self._read)])
        runner = web.AppRunner(app, access_log=None, handler_cancellation=True, shutdown_timeout=0.5)
        await runner.setup()
        await web.TCPSite(runner, "127.0.0.1", 0).start()
        return runner

    async def _groups(self, _: web.Request) -> web.Response:
        return web.json_response({"groups": [{"name": "apps", "preferredVersion": {"groupVersion": "apps/v1"}}]})

    async def _discover(self, request: web.Request) -> web.Response:
        version = request.path.removeprefix("/apis/").removeprefix("/api/")
        resources = [
            {"name": name, "kind": each["kind"], "namespaced": bool(each["namespace"]), "verbs": ["list", "watch"]}
            for name, each in self._resources.items()
            if each["apiVersion"] == version
        ]
        return web.json_response({"resources": resources})

    async def _read(self, request: web.Request) -> web.StreamResponse:
        resource = request.match_info["resource"]
        if "watch" in request.query:
            response = self._watches[resource] = web.StreamResponse()
            await response.prepare(request)
            if len(self._watches) == len(self._resources):
                self.is_watched.set()
            await asyncio.Event().wait()  # until the client ends the connection
        items = (value for number, value in self._values.items() if self._identities[number]["resource"] == resource)
        limit = int(request.query["limit"]) if "limit" in request.query else None
        metadata = {"resourceVersion": str(self._revision)}
        return web.json_response({"metadata": metadata, "items": list(itertools.islice(items, limit))})

    async def change(self) -> None:
        """Let the changes of the run happen, again and again, and also change the stamped pod."""
        await self.is_watched.wait()
        clock = asyncio.get_running_loop().time
        begun_s = clock()
        for count, (number, patch) in enumerate(itertools.cycle(self._patches)):
            await asyncio.sleep(begun_s + count / CHANGES_PER_S - clock())
            await self._patch(number, patch)
            if count % _STAMPS_EVERY == 0:
                stamp = {"metadata": {"annotations": {"changed-at-ms": f"{time.time() * 1000:.0f}"}}}
                await self._patch(self._patches[0][0], stamp)

    async def _patch(self, number: int, patch: Document) -> None:
        self._revision += 1
        revision = {"metadata": {"resourceVersion": str(self._revision)}}
        self._values[number] = apply_merge_patch(apply_merge_patch(self._values[number], patch), revision)
        event = {"type": "MODIFIED", "object": self._values[number]}
        await self._watches[self._identities[number]["resource"]].write(json.dumps(event).encode() + b"\n")


def _first_view(browser: Browser, url: str) -> Figures:
    browser.open(url)
    return {"first_view_s": browser.wait("return window.firstViewMs") / 1000}


def _sample(browser: Browser, seconds: float, *, is_stepping: bool) -> tuple[Figures, Document]:
    """Let the page run for some time. Returns its figures, and what the script has noted."""
    browser.run(_SAMPLE, is_stepping)
    time.sleep(seconds)
    browser.wait("return sample.frames.length > 1 && (arguments[0] || sample.delays.length > 0)", is_stepping)
    sample = browser.run("return sample")
    assert browser.errors() == []
    frames = sample["frames"]
    lasted_s = (frames[-1] - frames[0]) / 1000
    browser.command("HeapProfiler.collectGarbage")
    figures = {
        "frames_per_s": (len(frames) - 1) / lasted_s,
        "longest_frame_ms": max(later - one for one, later in itertools.pairwise(frames)),
        "heap_mib": browser.command("Runtime.getHeapUsage")["usedSize"] / _MIB,
    }
    return figures, sample | {"lasted_s": lasted_s}


def recorded(browser: Browser, run: Document, seconds: float) -> Figures:
    """Measure the HTML file of a run."""
    with tempfile.TemporaryDirectory(prefix="minik8s-bench-ui-") as folder:
        file = Path(folder) / "run.html"
        file.write_text(render_page(json.dumps(run, separators=(",", ":")).encode()))
        size = {"file_mib": file.stat().st_size / _MIB}
        first = _first_view(browser, file.as_uri())
        figures, sample = _sample(browser, seconds, is_stepping=True)
        return size | first | figures | {"moments_per_s": sample["views"] / sample["lasted_s"]}


async def live(browser: Browser, run: Document, seconds: float) -> Figures:
    """Measure the page of a running cluster, and its server."""
    api = GeneratedApi(run)
    runner = await api.start()
    changes = asyncio.create_task(api.change())
    url = f"http://127.0.0.1:{runner.addresses[0][1]}"
    line = (sys.executable, "-m", "tests.bench.ui_server", url)
    begun_s = time.monotonic()
    server = await asyncio.create_subprocess_exec(*line, stdout=asyncio.subprocess.PIPE)
    try:
        assert server.stdout
        page = (await server.stdout.readline()).decode().strip()
        await api.is_watched.wait()
        read = {"server_has_read_s": time.monotonic() - begun_s}
        await asyncio.sleep(_SETTLE_S)
        figures = await asyncio.to_thread(_follow, browser, page, api.stamped, seconds)
        return read | figures | {"server_mib": memory_kib(server.pid)[1] / 1024}
    finally:
        server.terminate()
        await server.wait()
        changes.cancel()
        await runner.cleanup()


def _follow(browser: Browser, url: str, name: str, seconds: float) -> Figures:
    """Select a pod, and measure how soon its changes are shown."""
    first = _first_view(browser, url)
    browser.click("#lists [data-tab=objects]")
    browser.press(".filter input", name)
    browser.wait("return document.querySelector('#list .row .text')?.textContent === arguments[0]", name)
    browser.run(_SELECT)
    browser.wait("return document.querySelector('#object .changes ins')")
    figures, sample = _sample(browser, seconds, is_stepping=False)
    delays = sample["delays"]
    return first | figures | {"delay_ms": statistics.median(delays), "longest_delay_ms": max(delays)}


def measure(nodes: int, pods: int, run_s: int, seconds: float) -> Mapping[str, Figures]:
    """Return the figures of both pages."""
    run = generate(nodes, pods, run_s)
    found = {}
    with chromium() as browser:
        browser.resize(1400, 1000)
        browser.command("Page.addScriptToEvaluateOnNewDocument", source=_NOTE_FIRST_VIEW)
        found["recorded"] = recorded(browser, run, seconds)
        found["live"] = asyncio.run(live(browser, run, seconds))
    return found


def main() -> None:
    """Print the figures as JSON."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--nodes", type=int, default=1000)
    parser.add_argument("--pods", type=int, default=10_000)
    parser.add_argument("--minutes", type=float, default=5, help="length of the recorded run")
    parser.add_argument("--seconds", type=float, default=15, help="how long each page is watched")
    args = parser.parse_args()
    found = measure(args.nodes, args.pods, round(args.minutes * 60), args.seconds)
    rounded = {page: {name: round(value, 2) for name, value in each.items()} for page, each in found.items()}
    print(json.dumps(rounded, indent=2))


if __name__ == "__main__":
    main()
