"""Headless Chromium, driven over WebDriver with the standard library."""

import base64
import json
import os
import shutil
import subprocess
import tempfile
import urllib.error
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from tests.helpers.ports import free_port
from tests.helpers.waiting import wait_until

_OPTIONS = (
    "--headless",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--hide-scrollbars",
    "--force-prefers-reduced-motion",
)
_ELEMENT = "element-6066-11e4-a52e-4f735466cecf"  # The protocol names references to elements like this.


class ScriptError(Exception):
    """A command of WebDriver has failed. The message is that of the browser."""


class Browser:
    """One window. All scripts run in its page."""

    def __init__(self, url: str, capabilities: dict[str, Any]) -> None:
        self._url = url
        session = self._call("POST", "/session", {"capabilities": {"alwaysMatch": capabilities}})
        self._url = f"{url}/session/{session['sessionId']}"

    def _call(self, method: str, path: str, body: dict[str, Any] | None = None) -> Any:
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(self._url + path, data, {"Content-Type": "application/json"}, method=method)
        try:
            with urllib.request.urlopen(request, timeout=300) as response:
                return json.load(response)["value"]
        except urllib.error.HTTPError as error:
            raise ScriptError(json.load(error)["value"]["message"]) from None

    def open(self, url: str) -> None:
        """Load a page."""
        self._call("POST", "/url", {"url": url})

    def run(self, script: str, *arguments: Any) -> Any:
        """What a JavaScript function with this body returns."""
        return self._call("POST", "/execute/sync", {"script": script, "args": list(arguments)})

    def wait(self, script: str, *arguments: Any) -> Any:
        """Wait until the script returns something that is true, and return it."""
        return wait_until(lambda: self.run(script, *arguments), lambda: f"{script} in {self.text()}")

    def text(self, selector: str = "main") -> str:
        """The visible text of the first element with this selector, or "" without one."""
        return str(self.run("return document.querySelector(arguments[0])?.innerText ?? ''", selector))

    def wait_for_moment(self, text: str) -> None:
        """Wait until the list of moments contains a text. Only its visible rows are elements, so filter it."""
        self.filter(text)
        self.wait_for(text, "#list")

    def filter(self, text: str) -> None:
        """Put a text into the filter of the lists."""
        field = "const field = document.querySelector('.filter input');"
        self.run(f"{field} field.value = arguments[0]; field.dispatchEvent(new Event('input'))", text)

    def wait_for(self, text: str, selector: str = "main") -> None:
        """Wait until an element contains a text."""
        script = "return document.querySelector(arguments[0])?.innerText.includes(arguments[1])"
        self.wait(script, selector, text)

    def click(self, selector: str) -> None:
        """Click on the middle of the first element with this selector, as a person does."""

        def try_click() -> bool:
            element = self.wait("return document.querySelector(arguments[0])", selector)[_ELEMENT]
            self._call("POST", f"/element/{element}/click", {})
            return True

        wait_until(try_click, f"a click on {selector}", failures=ScriptError)  # A live page may replace or move it.

    def press(self, selector: str, keys: str) -> None:
        """Type into the first element with this selector."""
        element = self.wait("return document.querySelector(arguments[0])", selector)[_ELEMENT]
        self._call("POST", f"/element/{element}/value", {"text": keys})

    def resize(self, width: int, height: int) -> None:
        """Give the page this size, in pixels."""
        self.command(
            "Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=1, mobile=False
        )

    def prefer(self, theme: str) -> None:
        """Let the page see that the reader prefers a theme: light or dark."""
        self.command("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": theme}])

    def command(self, name: str, **parameters: Any) -> Any:
        """Send a command of the DevTools protocol, and return its result."""
        return self._call("POST", "/goog/cdp/execute", {"cmd": name, "params": parameters})

    def picture(self, file: Path) -> None:
        """Save what the window shows, as PNG."""
        file.write_bytes(base64.b64decode(self._call("GET", "/screenshot")))

    def errors(self) -> list[str]:
        """The messages of the console since the last call that are errors."""
        entries = self._call("POST", "/se/log", {"type": "browser"})
        return [entry["message"] for entry in entries if entry["level"] == "SEVERE"]

    def close(self) -> None:
        """End the browser."""
        self._call("DELETE", "")


@contextmanager
def chromium() -> Iterator[Browser]:
    """A browser with a profile of its own. Skips the test if there is no chromium."""
    program, driver = shutil.which("chromium"), shutil.which("chromedriver")
    if not program or not driver:
        pytest.skip("needs chromium and chromedriver")
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as profile:
        arguments = [*_OPTIONS, f"--user-data-dir={profile}"]
        if os.geteuid() == 0:
            arguments.append("--no-sandbox")  # Chromium does not start as root with it.
        # Chromium writes to these directories also if it has a profile elsewhere.
        environment = os.environ | dict.fromkeys(("HOME", "XDG_CONFIG_HOME", "XDG_CACHE_HOME"), profile)
        # With --port=0, the driver takes a port that is free for IPv6, and exits if that port is in use for IPv4.
        port = free_port()
        process = subprocess.Popen(
            [driver, f"--port={port}"], env=environment, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True
        )
        try:
            assert process.stdout
            output = ""
            while "started successfully" not in output:
                line = process.stdout.readline()
                assert line, f"chromedriver has exited:\n{output}"
                output += line
            options = {"binary": program, "args": arguments}
            browser = Browser(
                f"http://127.0.0.1:{port}",
                {"goog:chromeOptions": options, "goog:loggingPrefs": {"browser": "ALL"}},
            )
            try:
                yield browser
            finally:
                browser.close()
        finally:
            process.terminate()
            process.wait()
            assert process.stdout
            process.stdout.close()
