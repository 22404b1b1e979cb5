"""The seccomp profile RuntimeDefault, which allows the system calls that cannot affect other containers. Pure.

It is the same as containerd's: other calls fail with EPERM, and some are only allowed with a matching capability.
"""

from collections.abc import Collection, Iterable
from typing import Any

from minik8s.node.runtime.engines import seccomp_filters
from minik8s.node.runtime.engines.system_call_numbers import ARCHITECTURES as COMPILED_MACHINES
from minik8s.node.runtime.errors import unimplemented
from minik8s.wire.cri.api_pb2 import LinuxContainerSecurityContext, SecurityProfile

Rule = dict[str, Any]

# Without x32, which kernels no longer support: each architecture adds 8 ms to every start.
ARCHITECTURES = {
    "x86_64": ("SCMP_ARCH_X86_64", "SCMP_ARCH_X86"),
    "aarch64": ("SCMP_ARCH_AARCH64", "SCMP_ARCH_ARM"),
    "riscv64": ("SCMP_ARCH_RISCV64",),
}

ALWAYS = """
accept accept4 access adjtimex alarm bind brk cachestat capget capset chdir chmod chown chown32 clock_adjtime
clock_adjtime64 clock_getres clock_getres_time64 clock_gettime clock_gettime64 clock_nanosleep clock_nanosleep_time64
close close_range connect copy_file_range creat dup dup2 dup3 epoll_create epoll_create1 epoll_ctl epoll_ctl_old
epoll_pwait epoll_pwait2 epoll_wait epoll_wait_old eventfd eventfd2 execve execveat exit exit_group faccessat
faccessat2 fadvise64 fadvise64_64 fallocate fanotify_mark fchdir fchmod fchmodat fchmodat2 fchown fchown32 fchownat
fcntl fcntl64 fdatasync fgetxattr flistxattr flock fork fremovexattr fsetxattr fstat fstat64 fstatat64 fstatfs
fstatfs64 fsync ftruncate ftruncate64 futex futex_requeue futex_time64 futex_wait futex_waitv futex_wake futimesat
get_robust_list get_thread_area getcpu getcwd getdents getdents64 getegid getegid32 geteuid geteuid32 getgid getgid32
getgroups getgroups32 getitimer getpeername getpgid getpgrp getpid getppid getpriority getrandom getresgid getresgid32
getresuid getresuid32 getrlimit getrusage getsid getsockname getsockopt gettid gettimeofday getuid getuid32 getxattr
getxattrat inotify_add_watch inotify_init inotify_init1 inotify_rm_watch io_cancel io_destroy io_getevents
io_pgetevents io_pgetevents_time64 io_setup io_submit ioctl ioprio_get ioprio_set ipc kill landlock_add_rule
landlock_create_ruleset landlock_restrict_self lchown lchown32 lgetxattr link linkat listen listmount listxattr
listxattrat llistxattr _llseek lremovexattr lseek lsetxattr lsm_get_self_attr lsm_list_modules lsm_set_self_attr lstat
lstat64 madvise map_shadow_stack membarrier memfd_create memfd_secret mincore mkdir mkdirat mknod mknodat mlock mlock2
mlockall mmap mmap2 mprotect mq_getsetattr mq_notify mq_open mq_timedreceive mq_timedreceive_time64 mq_timedsend
mq_timedsend_time64 mq_unlink mremap mseal msgctl msgget msgrcv msgsnd msync munlock munlockall munmap
name_to_handle_at nanosleep newfstatat _newselect open openat openat2 pause pidfd_open pidfd_send_signal pipe pipe2
pkey_alloc pkey_free pkey_mprotect poll ppoll ppoll_time64 prctl pread64 preadv preadv2 prlimit64 process_mrelease
process_vm_readv process_vm_writev pselect6 pselect6_time64 ptrace pwrite64 pwritev pwritev2 read readahead readlink
readlinkat readv recv recvfrom recvmmsg recvmmsg_time64 recvmsg remap_file_pages removexattr removexattrat rename
renameat renameat2 restart_syscall rmdir rseq rt_sigaction rt_sigpending rt_sigprocmask rt_sigqueueinfo rt_sigreturn
rt_sigsuspend rt_sigtimedwait rt_sigtimedwait_time64 rt_tgsigqueueinfo sched_get_priority_max sched_get_priority_min
sched_getaffinity sched_getattr sched_getparam sched_getscheduler sched_rr_get_interval sched_rr_get_interval_time64
sched_setaffinity sched_setattr sched_setparam sched_setscheduler sched_yield seccomp select semctl semget semop
semtimedop semtimedop_time64 send sendfile sendfile64 sendmmsg sendmsg sendto set_robust_list set_thread_area
set_tid_address setfsgid setfsgid32 setfsuid setfsuid32 setgid setgid32 setgroups setgroups32 setitimer setpgid
setpriority setregid setregid32 setresgid setresgid32 setresuid setresuid32 setreuid setreuid32 setrlimit setsid
setsockopt setuid setuid32 setxattr setxattrat shmat shmctl shmdt shmget shutdown sigaltstack signalfd signalfd4
sigprocmask sigreturn socketcall socketpair splice stat stat64 statfs statfs64 statmount statx symlink symlinkat sync
sync_file_range syncfs sysinfo tee tgkill time timer_create timer_delete timer_getoverrun timer_gettime
timer_gettime64 timer_settime timer_settime64 timerfd_create timerfd_gettime timerfd_gettime64 timerfd_settime
timerfd_settime64 times tkill truncate truncate64 ugetrlimit umask uname unlink unlinkat uretprobe utime utimensat
utimensat_time64 utimes vfork vmsplice wait4 waitid waitpid write writev
"""

FOR_MACHINE = {
    "x86_64": "arch_prctl modify_ldt",
    "aarch64": "arm_fadvise64_64 arm_sync_file_range breakpoint cacheflush set_tls sync_file_range2",
    "riscv64": "riscv_flush_icache riscv_hwprobe",
}

FOR_CAPABILITY = {
    "CAP_BPF": "bpf",
    "CAP_DAC_READ_SEARCH": "open_by_handle_at",
    "CAP_PERFMON": "perf_event_open",
    "CAP_SYS_ADMIN": (
        "bpf clone clone3 fanotify_init fsconfig fsmount fsopen fspick lookup_dcookie mount mount_setattr move_mount "
        "open_tree perf_event_open quotactl quotactl_fd setdomainname sethostname setns syslog umount umount2 unshare"
    ),
    "CAP_SYS_BOOT": "reboot",
    "CAP_SYS_CHROOT": "chroot",
    "CAP_SYS_MODULE": "delete_module finit_module init_module",
    "CAP_SYS_NICE": "get_mempolicy mbind set_mempolicy set_mempolicy_home_node",
    "CAP_SYS_PACCT": "acct",
    "CAP_SYS_PTRACE": "kcmp pidfd_getfd process_madvise",
    "CAP_SYS_RAWIO": "ioperm iopl",
    "CAP_SYS_TIME": "clock_settime clock_settime64 settimeofday stime",
    "CAP_SYS_TTY_CONFIG": "vhangup",
    "CAP_SYSLOG": "syslog",
}

# Linux, PER_LINUX32, both with UNAME26, and the query of the current value
PERSONALITIES = (0x0, 0x8, 0x20000, 0x20008, 0xFFFFFFFF)
NEW_NAMESPACES = 0x7E020000  # the CLONE_NEW… flags of clone
AF_ALG = 38  # the kernel's cryptography
AF_VSOCK = 40
ENOSYS = 38


def runtime_default_profile(capabilities: Collection[str], machine: str) -> Rule:
    """Returns the profile for a program with these capabilities. `machine` is the name from uname."""
    names = f"{ALWAYS} {FOR_MACHINE.get(machine, '')}".split()
    for capability, calls in FOR_CAPABILITY.items():
        if capability in capabilities:
            names += calls.split()
    rules = [_allow_rule(dict.fromkeys(names))]
    rules += [_allow_rule(["personality"], value=value, op="SCMP_CMP_EQ") for value in PERSONALITIES]
    # Allow all address families except two, as ranges: runc treats several conditions on one argument as alternatives.
    rules.append(_allow_rule(["socket"], value=AF_ALG, op="SCMP_CMP_LT"))
    rules.append(_allow_rule(["socket"], value=AF_ALG + 1, op="SCMP_CMP_EQ"))
    rules.append(_allow_rule(["socket"], value=AF_VSOCK, op="SCMP_CMP_GT"))
    if "CAP_SYS_ADMIN" not in capabilities:
        rules.append(_allow_rule(["clone"], value=NEW_NAMESPACES, valueTwo=0, op="SCMP_CMP_MASKED_EQ"))
        # The flags of clone3 cannot be checked. With ENOSYS, C libraries fall back to clone.
        rules.append({"names": ["clone3"], "action": "SCMP_ACT_ERRNO", "errnoRet": ENOSYS})
    architectures = list(ARCHITECTURES.get(machine, ()))
    return {"defaultAction": "SCMP_ACT_ERRNO", "architectures": architectures, "syscalls": rules}


def requested_filters(
    security: LinuxContainerSecurityContext, capabilities: Collection[str], machine: str
) -> list[bytes]:
    """Returns the compiled profile if a container asks for it. A privileged one gets none. Raises CriCallError."""
    is_requested = security.HasField("seccomp") and security.seccomp.profile_type == SecurityProfile.RuntimeDefault
    if not is_requested or security.privileged:
        return []
    if machine not in COMPILED_MACHINES:
        raise unimplemented(f'the engine "process" has no seccomp profile for {machine}. Use `minik8s up --engine oci`')
    return [seccomp_filters.compile_profile(machine, runtime_default_profile(capabilities, machine))]


def _allow_rule(names: Iterable[str], **condition: object) -> Rule:
    """Returns a rule that allows system calls, with an optional condition on their first argument."""
    conditions = [{"index": 0, **condition}] if condition else []
    return {"names": list(names), "action": "SCMP_ACT_ALLOW", "args": conditions}
