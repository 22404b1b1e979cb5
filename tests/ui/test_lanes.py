"""What the lanes of the time axis show. The canvas hides that from a browser test, so Node.js computes them."""

import json
import shutil
import subprocess
from pathlib import Path

import pytest

import minik8s.ui
from tests.ui.documents import Run

SPANS = """
import {readFileSync} from "node:fs";
import {lanesOf} from "./lanes.js";
import {Timeline} from "./timeline.js";
const lanes = lanesOf(new Timeline(JSON.parse(readFileSync(0, "utf8"))));
console.log(JSON.stringify(lanes.find((lane) => lane.name === "Store").spans.map(({text, color}) => [text, color])));
"""


@pytest.mark.long
def test_member_is_red_while_it_is_cut_off(tmp_path: Path) -> None:
    if not (node := shutil.which("node")):
        pytest.skip("needs node")
    run = Run("cut")
    run.member("store-0", "follower", 1, 5)
    for run.at_s, state in ((1, "running"), (2, "partitioned"), (3, "running")):
        run.component("store-0", state)
    shutil.copytree(Path(minik8s.ui.__file__).parent / "assets", tmp_path, dirs_exist_ok=True)
    (tmp_path / "package.json").write_text('{"type": "module"}')
    (tmp_path / "spans.js").write_text(SPANS)
    spans = subprocess.check_output([node, tmp_path / "spans.js"], input=json.dumps(run.finished()), text=True)
    assert json.loads(spans) == [["follower", "follower"], ["partitioned", "bad"], ["follower", "follower"]]
