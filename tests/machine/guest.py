"""Runs the guest in QEMU, without hardware support and without a network card.

Commands and their output pass through a shared directory, which is /share in the guest. The guest's clock counts
instructions, so slow emulation and a busy host cause no timeouts in it.
"""

import shlex
import subprocess
import time
import uuid
from collections.abc import Callable
from pathlib import Path

from tests.machine.systems import System

POLL_S = 0.1
TIMEOUT_S = 3600
BOOT_TIMEOUT_S = 600  # until the guest takes a job

# These turn off hardening that is slow under emulation. With fixed addresses, QEMU translates a library only once.
KERNEL_OPTIONS = (
    "rw quiet panic=-1 mitigations=off norandmaps cryptomgr.notests init_on_alloc=0"
    " transparent_hugepage=never tsc=reliable randomize_kstack_offset=off hardened_usercopy=off"
)
EMULATORS = {
    "amd64": ("qemu-system-x86_64", "-cpu", "Nehalem"),
    "arm64": ("qemu-system-aarch64", "-machine", "virt", "-cpu", "cortex-a72"),
}
CONSOLES = {"amd64": "ttyS0", "arm64": "ttyAMA0"}


class GuestError(Exception):
    """The guest has ended or hangs."""


class Guest:
    """A virtual machine, whose directory has its `disk`, its `console` and the shared directory.

    The directory `system` beside it has the kernel and the initrd.
    """

    def __init__(self, system: System, directory: Path) -> None:
        self._system = system
        self._directory = directory
        self._qemu: subprocess.Popen[bytes] | None = None
        self.share = directory / "share"

    def boot(self, kernel_options: str = "") -> None:
        self.share.mkdir(exist_ok=True)
        architecture = self._system.architecture
        options = f"console={CONSOLES[architecture]} {KERNEL_OPTIONS} {self._system.kernel_options} {kernel_options}"
        command = [*EMULATORS[architecture], "-nodefaults", "-no-reboot", "-nic", "none", "-display", "none"]
        command += ["-accel", "tcg,tb-size=1024", "-icount", "shift=0", "-m", "4G"]
        command += ["-kernel", "../system/kernel", "-initrd", "../system/initrd"]
        command += ["-append", options, "-serial", "file:console"]
        command += ["-drive", "file=disk,format=raw,if=virtio,cache=unsafe", "-device", "virtio-rng-pci"]
        command += ["-virtfs", "local,path=share,mount_tag=share,security_model=none"]
        ends_with_us = ["setpriv", "--pdeathsig=KILL"]
        self._qemu = subprocess.Popen([*ends_with_us, *command], cwd=self._directory, stdin=subprocess.DEVNULL)

    def run(self, *command: str, show: Callable[[str], None]) -> int:
        """Runs a command as root, passes each line of its output to `show`, and returns its exit code."""
        assert self._qemu
        job = self._submit(*command)
        began = time.monotonic()
        with job.with_suffix(".output").open(errors="replace") as output:
            unfinished_line = ""
            while self._qemu.poll() is None:
                if time.monotonic() - began > (BOOT_TIMEOUT_S if job.exists() else TIMEOUT_S):
                    break
                code = job.with_suffix(".code").read_text()
                *lines, unfinished_line = (unfinished_line + output.read()).split("\n")
                for line in lines:
                    show(line)
                if code:
                    return int(code)
                time.sleep(POLL_S)
        raise GuestError(f"the guest did not finish `{shlex.join(command)}`: see {self._directory / 'console'}")

    def shut_down(self) -> None:
        assert self._qemu
        self._submit("systemctl", "poweroff")
        try:
            self._qemu.wait(TIMEOUT_S)
        except subprocess.TimeoutExpired:
            raise GuestError(f"the guest does not shut down: see {self._directory / 'console'}") from None

    def cut_power(self) -> None:
        """Loses all that the guest's kernel has not sent to its disk."""
        if self._qemu:
            self._qemu.kill()
            self._qemu.wait()

    def _submit(self, *command: str) -> Path:
        job = self.share / uuid.uuid4().hex
        job.with_suffix(".output").touch()
        job.with_suffix(".code").touch()
        job.write_text(shlex.join(command))
        return job.rename(job.with_suffix(".job"))
