"""Finds or creates the cluster of a pytest run, from the settings and flags of the plugin."""

import os
from contextlib import ExitStack, chdir, nullcontext
lazy from pathlib import Path

import pytest

from minik8s.testing.plugin_options import SHARED_DIRECTORY, SIZES, int_setting, kept_name
lazy from minik8s.cluster.directory.record_files import ClusterError, default_data_directory
lazy from minik8s.cluster.processes import supervisor_pool
lazy from minik8s.kit.linux.platforms import unsupported_platform_hint
lazy from minik8s.testing.cluster import Cluster, existing
lazy from minik8s.testing.fault_injection import FaultInjection


def session_cluster(config: pytest.Config, stack: ExitStack) -> FaultInjection:
    """Return the cluster of the fixture `minik8s`. `stack` deletes a new one. Fails the test if there is none."""
    if message := unsupported_platform_hint():
        raise pytest.fail.Exception(message, pytrace=False)

    worker = getattr(config, "workerinput", {})
    is_new = not (config.getoption("--minik8s-use") or config.getoption("--minik8s-keep") or SHARED_DIRECTORY in worker)
    if is_new:
        supervisor_pool.prestart_supervisor()  # The supervisor loads its modules while this process loads its own.
    try:
        if name := config.getoption("--minik8s-use"):
            return existing(default_data_directory().absolute() / name)
        if shared := worker.get(SHARED_DIRECTORY):
            return existing(Path(shared))
        if config.getoption("--minik8s-keep"):
            return new_cluster(config).keep(kept_name(config))
        return stack.enter_context(new_cluster(config))
    except (ClusterError, pytest.UsageError) as error:  # The message says what to do; a traceback would hide it.
        raise pytest.fail.Exception(str(error), pytrace=False) from None


def new_cluster(config: pytest.Config) -> Cluster:
    """Return the cluster that the settings describe, without starting it. Raises UsageError and ClusterError."""
    version = config.getini("minik8s_kubernetes_version") or None
    file, working_directory = _cluster_file(config)
    if dump := config.getini("minik8s_from"):
        if file:
            raise pytest.UsageError("minik8s_config cannot be used with minik8s_from, as a copy has its own nodes")
        for setting in ("minik8s_open_ports", "minik8s_mounts"):
            if config.getini(setting):
                raise pytest.UsageError(
                    f"{setting} cannot be used with minik8s_from, as a copy runs no pods and calls no URL: "
                    f"remove it, or pass `-o {setting}=`"
                )
        return Cluster.copy_of(config.rootpath / dump, logs_dir=_logs_directory(config), kubernetes_version=version)
    stores, apiservers, nodes = (int_setting(config, f"minik8s_{component}") for component in SIZES)
    runtime_flags = (
        ("allow-unconfined-pods", "ignore-file-permissions") if config.getini("minik8s_engine") != "fake" else ()
    )
    requested_flags = [flag for flag in runtime_flags if config.getini(f"minik8s_{flag.replace('-', '_')}")]
    mounts = [str(config.rootpath / os.path.expanduser(line)) for line in config.getini("minik8s_mounts")]  # noqa: PTH111
    with chdir(working_directory) if file else nullcontext():  # A test may have changed the directory.
        return Cluster(
            config=file,
            stores=stores,
            apiservers=apiservers,
            nodes=nodes,
            engine=config.getini("minik8s_engine") or None,
            compact=config.getini("minik8s_compact"),
            extra_config={f"runtime.{flag}": "true" for flag in requested_flags} or None,
            kubernetes_version=version,
            open_ports=config.getini("minik8s_open_ports") or None,
            mounts=mounts,
            logs_dir=_logs_directory(config),
        )


def _cluster_file(config: pytest.Config) -> tuple[str | None, Path]:
    """Return the path of the cluster's file, if there is one, and the directory in which it and its paths begin."""
    if file := config.getoption("--minik8s-config"):
        return file, config.invocation_params.dir
    return config.getini("minik8s_config") or None, config.rootpath


def _logs_directory(config: pytest.Config) -> str | None:
    """Return `--minik8s-logs` as an absolute path, because a test may have changed the working directory."""
    directory = config.getoption("--minik8s-logs")
    return str(config.invocation_params.dir / directory) if directory else None
