"""Runs the trials in namespaces of their own, as root. The exit code is 1 if there are faults."""

import argparse
import gc
import importlib
import os
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.chaos.commands.catalog import CASES
from tests.chaos.commands.home import Home
from tests.chaos.commands.trials import CaseTrials, try_reading, try_refusals

ISOLATED = ("unshare", "--net", "--mount", "--pid", "--fork", "--mount-proc", "--kill-child")
_WITHOUT_STEPS = {"refused": try_refusals, "reading": try_reading}
_COMMANDS = ("main", "up", "down", "restore", "certs", "snapshot", "status", "join", "leave", "upgrade", "store")


def main() -> int:
    parser = argparse.ArgumentParser(prog="scripts/chaos commands")
    parser.add_argument("--short", action="store_true", help="disturb only a few steps of some commands")
    parser.add_argument("--root", type=Path, help=argparse.SUPPRESS)
    parser.add_argument("cases", nargs="*", help=f"of {', '.join([*_WITHOUT_STEPS, *CASES])}; by default all")
    flags = parser.parse_args()
    if not flags.root:
        with tempfile.TemporaryDirectory(prefix="m8s-") as root:
            return subprocess.run(
                [*ISOLATED, sys.executable, "-m", __package__, "--root", root, *sys.argv[1:]]
            ).returncode
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    for command in _COMMANDS:
        importlib.import_module(f"minik8s.cli.{command}")
    importlib.import_module("minik8s.store.backups.restore_member_data")
    gc.freeze()
    home, faults = Home(flags.root), 0
    usual = [name for name, case in CASES.items() if not flags.short or case.short_steps or name == "down"]
    for name in flags.cases or [*_WITHOUT_STEPS, *usual]:
        trials = CaseTrials(home, CASES[name], is_short=flags.short) if name in CASES else None
        for fault in trials.run() if trials else _WITHOUT_STEPS[name](home):
            faults += 1
            print(f"FAULT: {fault}")
        print(f"{name}: done" + (f", with {trials.count} disturbances" if trials else ""))
    print(f"{faults} faults", flush=True)
    os._exit(bool(faults))  # That ends all processes of the namespace.


if __name__ == "__main__":
    sys.exit(main())
