"""Runs minik8s in a virtual machine with a stock Debian: systemd, login sessions, reboots, power cuts and a firewall.

Root and an ordinary user each get a guest, and both guests run at once. The machine is shut down, or loses its power,
between two steps. Needs root on Debian or Ubuntu for x86-64.
"""

import argparse
import fcntl
import os
import shutil
import subprocess
import sys
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

from tests.machine import debian
from tests.machine.guest import Guest, GuestError
from tests.machine.steps import OWNERS, STEPS, Step

PROGRAMS = ("qemu-system-x86_64", "mmdebstrap", "mkfs.ext4")
INSTALLATION = "apt-get install --no-install-recommends qemu-system-x86 mmdebstrap e2fsprogs debian-archive-keyring"


def main() -> int:
    options = _parse_arguments()
    if missing := [program for program in PROGRAMS if not shutil.which(program)]:
        sys.exit(f"there is no {', '.join(missing)}: as root, run `{INSTALLATION}`, and then this command")
    if os.getuid() != 0:
        sys.exit("only root can install the guest's system: run this command with sudo")
    steps = [step for step in STEPS if step.name in options.steps] or STEPS
    owners = [options.owner] if options.owner else OWNERS
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache").absolute() / "minik8s/machine"
    cache.mkdir(parents=True, exist_ok=True, mode=0o700)
    began = time.monotonic()
    with (cache / "lock").open("w") as lock, ThreadPoolExecutor() as threads, ExitStack() as cleanup:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            _build_disks(cache, owners)
        except BlockingIOError:
            sys.exit(f"another tour uses {cache}")
        except subprocess.CalledProcessError as error:
            sys.exit(f"cannot build the guest: {error}")
        tours = []
        for owner in owners:
            guest = Guest(cache / "system", cache / owner)
            cleanup.callback(guest.cut_power)
            tours.append(threads.submit(_run_steps, guest, owner, steps, options))
        failures = [failure for tour in tours for failure in tour.result()]
    print(f"failed: {', '.join(failures)}. The logs are in {cache}/*/share" if failures else "all checks have passed")
    cpu_s = os.times().children_user + os.times().children_system
    print(f"the tour took {(time.monotonic() - began) / 60:.1f} minutes, and {cpu_s / 60:.1f} minutes of CPU time")
    return 1 if failures else 0


def _parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="scripts/test --machine",
        description=__doc__,
        epilog="steps:\n" + "\n".join(f"  {step.name:<13}{step.description}" for step in STEPS),
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("steps", nargs="*", metavar="STEP", help="run only these steps")
    parser.add_argument("--as", dest="owner", choices=OWNERS, help="run only the clusters of this user")
    parser.add_argument("--firewall", action="store_true", help="turn ufw and Docker on in every step")
    parser.add_argument("--doctor-trials", action="store_true", help="let `doctor` start its trial clusters, once")
    options = parser.parse_args()
    if unknown := set(options.steps) - {step.name for step in STEPS}:
        parser.error(f"there is no step {', '.join(sorted(unknown))}: see --help")
    return options


def _build_disks(cache: Path, owners: Sequence[str]) -> None:
    debian.build_system(cache / "system")
    for owner in owners:
        shutil.rmtree(cache / owner, ignore_errors=True)
        (cache / owner).mkdir()
    first, *others = (cache / owner / "disk" for owner in owners)
    debian.build_disk(cache / "system", first)
    for disk in others:
        subprocess.run(["cp", first, disk], check=True)  # Unlike shutil, cp keeps the file sparse.


def _run_steps(guest: Guest, owner: str, steps: Sequence[Step], options: argparse.Namespace) -> list[str]:
    """Returns the steps that have failed."""
    began = time.monotonic()

    def show(line: str) -> None:
        minutes, seconds = divmod(int(time.monotonic() - began), 60)
        print(f"{minutes:2}:{seconds:02} {owner:<8}{line}\n", end="", flush=True)

    failures = []
    for step in steps:
        show(f"== {step.name}: {step.description}")
        command = ["python3", "-m", "tests.machine.in_guest", owner, step.name]
        command += ["--firewall"] if options.firewall else []
        command += ["--doctor-trials"] if options.doctor_trials and step is steps[0] else []
        command += ["--last"] if step is steps[-1] else []
        try:
            guest.boot(step.kernel_options)
            if guest.run(*command, show=show) != 0:
                failures.append(f"{step.name} as {owner}")
            if not step.ends_with_power_cut:
                guest.shut_down()
        except GuestError as error:
            show(str(error))
            return [*failures, f"{step.name} as {owner}, and all later steps"]
        finally:
            guest.cut_power()
    return failures


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
