"""Kernel settings (sysctls) of pods: the notation of names, and the namespace in which each setting applies. Pure."""

_IPC = frozenset(
    f"kernel.{name}"
    # Upstream's list also has the prefixes `kernel.msg` and `kernel.shm`.
    for name in ("msg", "msgmax", "msgmnb", "msgmni", "sem", "shm", "shm_rmid_forced", "shmall", "shmmax", "shmmni")
)
_SWAPPED = str.maketrans("./", "/.")


def normalize_sysctl_name(name: str) -> str:
    """Returns the name with dots between its parts. As for sysctl(8), the first separator decides the notation."""
    first = next((char for char in name if char in "./"), ".")
    return name if first == "." else name.translate(_SWAPPED)


def proc_sys_path(name: str) -> str:
    """Returns the file of the setting below /proc/sys."""
    return normalize_sysctl_name(name).translate(_SWAPPED)


def kernel_namespace(name: str) -> str:
    """Returns the namespace in which a setting applies: "Net" or "IPC"; "" for settings of the whole machine."""
    name = normalize_sysctl_name(name)
    if name.startswith("net."):
        return "Net"
    return "IPC" if name in _IPC or name.startswith("fs.mqueue.") else ""
