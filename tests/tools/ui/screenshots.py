"""Renders the screenshots of README.md and of the manual: `scripts/gen-screenshots`."""

import json
import subprocess
import sys
import tempfile
from pathlib import Path

from minik8s.testing.cluster import Cluster
from minik8s.tools.ui.render import render_page
from tests.helpers import tutorials
from tests.tools.ui.browser import Browser, chromium
from tests.tools.ui.documents import failed_rollout
from tests.tools.ui.serving import served


def take(browser: Browser, folder: Path) -> None:
    """Save the views of the open page."""
    browser.prefer("light")
    browser.resize(1180, 860)
    browser.wait_for("The cluster at", "#state")
    browser.picture(folder / "ui-light.png")
    browser.prefer("dark")
    browser.resize(1200, 690)
    browser.run("scrollTo(0, 1000)")
    browser.click("[aria-label='Previous key moment']")
    browser.wait("return document.getElementById('axis').getAttribute('aria-valuenow') !== '31000'")
    browser.picture(folder / "ui-dark.png")


def take_demo(browser: Browser, page: Path, folder: Path) -> None:
    """Run the demo, and save the summary and the timeline of its page."""
    demo = Path(__file__).parents[3] / "scripts/demo.d/demo.py"
    subprocess.run([sys.executable, demo, "--kills", "3", "--report", page], check=True)
    browser.open(page.as_uri())
    browser.prefer("light")
    browser.resize(1180, 576)
    browser.wait_for("The cluster at", "#state")
    browser.picture(folder / "demo.png")


def take_partition(browser: Browser, folder: Path) -> None:
    """Save the live page of a cluster whose leader is cut off."""
    with Cluster() as cluster, served(cluster) as url:
        browser.open(url)
        browser.prefer("light")
        browser.resize(1366, 768)
        browser.wait_for("writes work")
        with cluster.cut("leader"):
            browser.wait_for("which it cannot commit", "#partition")
            browser.wait_for("the new leader's is from term", "#partition")
            browser.wait_for("writes work")
            browser.picture(folder / "partition.png")
        browser.open("about:blank")


def take_finding(browser: Browser, tutorial: str, page: str, picture: Path, height: int) -> None:
    """Follow a tutorial, and save the top of a page that it writes."""
    with tempfile.TemporaryDirectory(prefix="m8s-") as home:
        browser.open((tutorials.follow(tutorial, Path(home)) / page).as_uri())
        browser.prefer("light")
        browser.resize(1180, height)
        browser.wait_for("The cluster at", "#state")
        browser.picture(picture)


if __name__ == "__main__":
    target = Path(sys.argv[1])
    target.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory() as scratch, chromium() as opened:
        page = Path(scratch) / "run.html"
        page.write_text(render_page(json.dumps(failed_rollout()).encode()))
        opened.open(page.as_uri())
        take(opened, target)
        take_demo(opened, Path(scratch) / "demo.html", target)
        take_partition(opened, target)
        take_finding(opened, "fix-an-operator", "finding.html", target / "sweep.png", 752)
        take_finding(opened, "rehearse-a-chart", "finding-2.html", target / "rehearsal.png", 724)
