"""Builds a guest's system and its disk: Debian with its stock kernel, systemd, a user, and a runner of the host's jobs.

The packages are kept in a cache until the system's list of them changes. Each run gets a new disk.
"""

import lzma
import shutil
import subprocess
import sysconfig
from pathlib import Path

from tests.machine.systems import System

REPOSITORY = Path(__file__).parents[2]
USER = "learner"
USER_ID = 4321
USER_STOP_DELAY_S = 1  # logind stops the units of a user so long after the last session; its default is 10
CLONE = "usr/src/minik8s"  # the part of the repository that root's jobs use

PYTHON_VERSION = sysconfig.get_python_version()
PYTHON_PREFIX = "opt/python"  # Debian's own Python is too old.
PYTHON = "/usr/local/bin/python3"
CONDA_PLATFORMS = {"amd64": "linux-64", "arm64": "linux-aarch64"}

BASE_PACKAGES = "systemd-sysv udev dbus-user-session libpam-systemd kmod mount passwd"
# The guest has no hardware to discover, no terminal and nothing to maintain, and these would slow down each boot.
NEEDLESS_UNITS = (
    "systemd-udev-trigger.service",
    "systemd-binfmt.service",
    "modprobe@.service",
    "e2scrub_reap.service",
    "postgresql.service",
    "getty.target",
    "timers.target",
)
BOOT_MODULES = ("virtio_pci", "virtio_blk", "virtio_rng", "crc32c_generic", "ext4")

XZ_MAGIC = b"\xfd7zXZ\0"
FILE_CONTEXTS = "/etc/selinux/default/contexts/files/file_contexts"

JOB_RUNNER = """#!/bin/bash
# Runs each script that the host puts into the shared directory.
modprobe 9pnet_virtio
# SELinux refuses new files on a file system without a label. Where it is off, mount drops that option.
mount -t 9p -o trans=virtio,msize=512000,context=system_u:object_r:nfs_t:s0 share /share
mkfifo /run/silent
shopt -s nullglob
while :; do
    for job in /share/*.job; do
        mv "$job" "$job.sh"
        (bash "$job.sh" &>>"${job%.job}.output"; echo $? >"${job%.job}.code") &
    done
    read -rt 1 <>/run/silent
done
"""
JOB_UNIT = f"""[Unit]
After=systemd-logind.service systemd-user-sessions.service firewalld.service
[Service]
Environment=PYTHONUNBUFFERED=1
WorkingDirectory=/{CLONE}
# With SELinux, this is the context that an ordinary user gets at login.
SELinuxContext=-unconfined_u:unconfined_r:unconfined_t:s0-s0:c0.c1023
ExecStart=/usr/local/bin/run-jobs
[Install]
WantedBy=multi-user.target
"""


def build_system(system: System, directory: Path) -> None:
    """Fills the directory with `root`, `kernel` and `initrd`, and puts today's tour into the root."""
    root = directory / "root"
    stamp = directory / "stamp"
    contents = f"{system.suite} {system.architecture} {PYTHON_VERSION} {BASE_PACKAGES} {system.packages}"
    if not has_stamp(stamp, contents):
        print(f"installing Debian in {directory}", flush=True)
        run("rm", "-rf", "--one-file-system", directory)
        directory.mkdir(parents=True)
        _install_packages(system, root)
        _install_python(system, root)
        run("chroot", root, "/sbin/useradd", "--create-home", f"--uid={USER_ID}", "--shell=/bin/bash", USER)
        stamp.write_text(contents)
    if not (directory / "initrd").exists():
        _install_kernel(directory)
    _configure(system, root)
    shutil.rmtree(root / CLONE, ignore_errors=True)
    shutil.copytree(REPOSITORY / "tests/machine", root / CLONE / "tests/machine")
    for page in ("README.md", "docs/reference/network.md"):
        shutil.copy(REPOSITORY / page, root / CLONE)


def build_disk(system: System, root: Path, disk: Path) -> None:
    """The source is compiled and the files are labelled here, as the guest is much slower."""
    run("chroot", root, PYTHON, "-m", "compileall", "-q", f"/{CLONE}")
    run("chmod", "-R", "a+rX", root / CLONE)
    if system.has_selinux:
        run("chroot", root, "/sbin/setfiles", "-F", "-m", FILE_CONTEXTS, "/")
    disk.unlink(missing_ok=True)
    run("mkfs.ext4", "-q", "-d", root, disk, "16G")


def systemctl(root: Path, *arguments: str) -> None:
    # At its usual level, systemd warns of the missing /proc, which it does not need for changing links.
    run("env", "SYSTEMD_LOG_LEVEL=err", "chroot", root, "/bin/systemctl", *arguments)


def has_stamp(stamp: Path, contents: str) -> bool:
    return stamp.exists() and stamp.read_text() == contents


def write(file: Path, text: str) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(text)
    file.chmod(0o755 if text.startswith("#!") else 0o644)


def run(*command: str | Path) -> str:
    return subprocess.check_output(command, text=True, umask=0o022)


def _install_packages(system: System, root: Path) -> None:
    # The kernel is only downloaded, because its installation would build a large initrd. BusyBox is for our initrd.
    kernel = f"apt-cache depends --recurse --important linux-image-{system.architecture}"
    kernel += " | grep -E '^linux-(image|base|binary|modules)-[0-9]'"
    download = f'export APT_CONFIG="$MMDEBSTRAP_APT_CONFIG"; cd "$1/.." && apt-get download busybox-static $({kernel})'
    options = [
        "--variant=apt",
        f"--architectures={system.architecture}",
        '--aptopt=Acquire::Check-Valid-Until "false"',
        "--dpkgopt=force-unsafe-io",
        f"--include={BASE_PACKAGES} {system.packages}",
        f"--customize-hook={download}",
    ]
    run("unshare", "--mount", "mmdebstrap", *options, system.suite, root)


def _install_python(system: System, root: Path) -> None:
    places = ("--prefix", root / PYTHON_PREFIX, "--relocate-prefix", f"/{PYTHON_PREFIX}", "--always-copy")
    source = ("--channel", "conda-forge", "--platform", CONDA_PLATFORMS[system.architecture])
    run("micromamba", "create", "--yes", "--quiet", "--no-pyc", *places, *source, f"python={PYTHON_VERSION}")
    for name in ("python3", f"python{PYTHON_VERSION}"):
        Path(f"{root}{PYTHON}").with_name(name).symlink_to(f"/{PYTHON_PREFIX}/bin/{name}")
    run("chroot", root, PYTHON, "-m", "compileall", "-qq", "-j0", f"/{PYTHON_PREFIX}/lib/python{PYTHON_VERSION}")


def _install_kernel(directory: Path) -> None:
    root = directory / "root"
    unpacked = directory / "unpacked"
    for package in directory.glob("*.deb"):
        run("dpkg", "--extract", package, unpacked)
    image = next(unpacked.glob("**/vmlinuz*")).read_bytes()
    (modules,) = unpacked.glob("**/lib/modules/*")
    for hardware in ("sound", "drivers/gpu", "drivers/media", "drivers/net/wireless", "drivers/net/ethernet"):
        shutil.rmtree(modules / "kernel" / hardware)
    shutil.rmtree(root / "usr/lib/modules", ignore_errors=True)
    modules.parent.rename(root / "usr/lib/modules")
    run("chroot", root, "/sbin/depmod", modules.name)

    # Otherwise the emulated processor would decompress the kernel at each boot. Only xz is slow enough to matter.
    if XZ_MAGIC in image[:65536]:
        image = lzma.LZMADecompressor().decompress(image[image.index(XZ_MAGIC) :])
    (directory / "kernel").write_bytes(image)
    _build_initrd(directory, modules.name, busybox=next(unpacked.glob("**/bin/busybox")))


def _build_initrd(directory: Path, release: str, *, busybox: Path) -> None:
    root = directory / "root"
    files = directory / "initrd.d"
    (files / "new").mkdir(parents=True, exist_ok=True)
    shutil.copy(busybox, files)
    # Newer kernels need no module for the checksums of ext4, so a missing module is no error.
    modprobe = ["chroot", root, "/sbin/modprobe", "-S", release, "--quiet", "--all", "--show-depends", *BOOT_MODULES]
    plan = subprocess.run(modprobe, stdout=subprocess.PIPE, text=True).stdout
    lines = ["#!/busybox sh"]
    for module in dict.fromkeys(word for word in plan.split() if word.endswith((".ko", ".ko.xz"))):
        content = Path(f"{root}{module}").read_bytes()
        name = Path(module).name.removesuffix(".xz")
        (files / name).write_bytes(lzma.decompress(content) if module.endswith(".xz") else content)
        lines.append(f"/busybox insmod /{name}")
    lines.append("/busybox mount -t devtmpfs dev /dev")
    lines.append("/busybox mount -t ext4 /dev/vda /new")
    lines.append("exec /busybox switch_root /new /sbin/init")
    write(files / "init", "\n".join(lines))
    names = "\n".join(file.name for file in files.iterdir())
    archive = subprocess.check_output([files / "busybox", "cpio", "-o", "-H", "newc"], input=names.encode(), cwd=files)
    (directory / "initrd").write_bytes(archive)


def _configure(system: System, root: Path) -> None:
    write(root / "etc/hostname", "guest\n")
    write(root / "etc/hosts", "127.0.0.1 localhost guest\n")
    (root / "etc/resolv.conf").unlink(missing_ok=True)
    write(root / "etc/resolv.conf", "nameserver 192.0.2.53\n")  # The guest has no route to it.
    (root / "share").mkdir(exist_ok=True)
    write(root / "usr/local/bin/run-jobs", JOB_RUNNER)
    write(root / "etc/systemd/system/jobs.service", JOB_UNIT)
    systemctl(root, "enable", "jobs.service")
    systemctl(root, "mask", *NEEDLESS_UNITS)
    write(root / "etc/systemd/logind.conf.d/tour.conf", f"[Login]\nUserStopDelaySec={USER_STOP_DELAY_S}\n")
    run("chroot", root, "/bin/sh", "-ec", system.setup)
