"""Defines the settings and flags of the pytest plugin, and reads those that several of its parts need."""

from typing import Any

import pytest

SIZES = {"stores": 3, "apiservers": 2, "nodes": 2}
SHARED_DIRECTORY = "minik8s_directory"
"""The key under which pytest-xdist's workers receive the directory of the cluster that they share."""


def pytest_addoption(parser: pytest.Parser) -> None:
    """Define the settings for pytest's configuration file (or `-o` on the command line), and the command line flags."""
    parser.addini(
        "minik8s_config",
        "The path of a file for `minik8s up --config`. It, and the paths in it, begin in the root directory (none).",
        default="",
    )
    for component, default in SIZES.items():
        parser.addini(f"minik8s_{component}", f"How many {component} the fixture `minik8s` starts ({default}).")
    parser.addini("minik8s_engine", "How nodes run pods: process, fake, oci or auto (process).")
    parser.addini(
        "minik8s_allow_unconfined_pods",
        "Without user namespaces and Landlock, run pods of the image `any` with all your rights (false).",
        type="bool",
        default=False,
    )
    parser.addini(
        "minik8s_ignore_file_permissions",
        "Without root and uidmap, run containers of other users, who can read and write what root can (false).",
        type="bool",
        default=False,
    )
    parser.addini(
        "minik8s_kubernetes_version",
        "A release such as 1.24, whose API versions are served in addition to those of today (none).",
        default="",
    )
    parser.addini(
        "minik8s_from",
        "The path of a dump, relative to the root directory. The fixture is then a copy of that cluster (none).",
        default="",
    )
    parser.addini(
        "minik8s_compact",
        "Run scheduler, controllers and DNS in one process until a fault hits one (default: up to three nodes).",
        type="bool",
        default=None,
    )
    parser.addini(
        "minik8s_allow_servers",
        "Your own servers that tests with the fixtures may reach, as URLs or HOST:PORT; * for all (none).",
        type="args",
    )
    parser.addini(
        "minik8s_open_ports",
        "TCP ports of 127.0.0.1 that pods, Ingresses and the control plane can reach, separated by spaces (none).",
        type="args",
    )
    parser.addini(
        "minik8s_mounts",
        "Paths of the machine that pods can have as a hostPath, each as PATH[:NODE_PATH][:ro] in a line (none).",
        type="linelist",
    )
    group = parser.getgroup("minik8s")
    group.addoption(
        "--minik8s-isolate",
        action="store_true",
        help="Fail unless your kubeconfig, a pod's variables and the endpoints of your store are out of the "
        "environment before any conftest.py or test is imported. Every run hides them as soon as it loads the plugin.",
    )
    group.addoption(
        "--minik8s-no-isolate",
        action="store_true",
        help="Let imports, and tests without a fixture of minik8s, use your own clusters and stores.",
    )
    group.addoption(
        "--minik8s-config",
        metavar="FILE",
        help="Start the cluster from this file for `minik8s up --config`, in place of the setting minik8s_config.",
    )
    group.addoption(
        "--minik8s-use", metavar="NAME", help="Use a cluster that `minik8s up` started, and leave it running."
    )
    group.addoption(
        "--minik8s-keep", action="store_true", help="Leave the cluster running, for the next run with this flag."
    )
    group.addoption(
        "--minik8s-report",
        metavar="DIR",
        help="Write an HTML page for each failed test that used the fixture minik8s. It shows what happened in the "
        "cluster during the test.",
    )
    group.addoption(
        "--minik8s-logs",
        metavar="DIR",
        help="Copy the logs of the cluster's components to DIR/CLUSTER before the cluster is deleted.",
    )
    group.addoption(
        "--minik8s-show-secrets",
        action="store_true",
        help="Do not hide the values of the cluster's Secrets in the traceback and captured output of a failed test, "
        "nor the private values of a copied cluster in its page.",
    )
    group.addoption("--minik8s-share", action="store_true", help="Start one cluster for all workers of pytest-xdist.")


def early_flag(config: pytest.Config, name: str) -> Any:
    """Return the value of a flag, also before pytest has parsed the whole command line."""
    return getattr(config.option, name, None) or getattr(config.known_args_namespace, name, None)


def int_setting(config: pytest.Config, setting: str) -> int | None:
    """Return the number in a setting; None if it is not set. Raises UsageError."""
    text = config.getini(setting)
    try:
        return None if text == "" else int(text)
    except ValueError:
        raise pytest.UsageError(f"{setting} must be a number, not {text!r}") from None


def kept_name(config: pytest.Config) -> str:
    """Return the name of the cluster of `--minik8s-keep`."""
    worker_id = getattr(config, "workerinput", {}).get("workerid", "")
    return f"pytest-{worker_id}" if worker_id else "pytest"
