"""What the copy of a large cluster costs, and the events on it: time, CPU time and memory.

The source is a generated dump. Each figure is that of a whole command, so each includes the reading and the start of
the copy. The drain of one node adds little to these.

    scripts/bench cluster_copy [--nodes 200] [--pods 5000] [--only drain,lose] [--json]
"""

import argparse
import json
import tempfile
from pathlib import Path

from tests.bench.sweep import run_measured
from tests.tools.cluster_copy.generated_dump import as_dump, generate

EVENTS = {"drain": ["node-0"], "lose": ["zone-a"], "upgrade-nodes": []}


def measure(dump: Path, event: str) -> dict[str, float]:
    """Rehearse one event on the copy of a dump, and return what it has cost."""
    result, costs = run_measured(["rehearse", "--json", str(dump), event, *EVENTS[event]])
    return {name: len(result[name]) for name in ("events", "not_tried", "findings")} | costs


def main() -> None:
    """Print the figures of each event."""
    parser = argparse.ArgumentParser(prog="scripts/bench cluster_copy")
    parser.add_argument("--nodes", type=int, default=200)
    parser.add_argument("--pods", type=int, default=5000)
    parser.add_argument("--only", default=",".join(EVENTS), help=f"some of {', '.join(EVENTS)}")
    parser.add_argument("--json", action="store_true")
    args = parser.parse_args()
    with tempfile.TemporaryDirectory() as directory:
        (dump := Path(directory) / "dump.json").write_text(as_dump(generate(args.nodes, args.pods)))
        for event in args.only.split(","):
            found = {"event": event} | measure(dump, event)
            lines = (f"{name:16} {value}" for name, value in found.items())
            print(json.dumps(found) if args.json else "\n".join(lines), flush=True)


if __name__ == "__main__":
    main()
