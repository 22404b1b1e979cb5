"""Keeps a program under test from the user's own clusters: hides their variables, and the files with their credentials.

In a sandbox, the program finds its own kubeconfig at the paths of the user's. Without one, it cannot read those.
"""

import os
import socket
from contextlib import ExitStack
from pathlib import Path
from urllib.parse import urlsplit

from minik8s.testing.cluster_handle import ClusterHandle
from minik8s.testing.outer_servers import find_outer_variables, kubeconfig_files
from minik8s.tools.harness.cluster_setup import ClusterSetup
from minik8s.tools.install.pod_files import ACCOUNT
from minik8s.tools.install.sandbox import open_sandbox, prefix_hiding, why_no_sandbox


def inherited_environment() -> dict[str, str]:
    """Return the variables of this process, without those that lead to the user's clusters and stores."""
    outer = find_outer_variables(os.environ, ())
    return {name: value for name, value in os.environ.items() if name not in outer}


def user_kubeconfigs() -> list[Path]:
    """Return the user's kubeconfig files, by their paths without links."""
    return sorted({file.resolve() for file in kubeconfig_files(os.environ)})


def isolate_program(stack: ExitStack, cluster: ClusterHandle, setup: ClusterSetup, kubeconfig: Path) -> list[str]:
    """Return the words that precede a program which is not installed. They work until `stack` is closed.

    `kubeconfig` is the program's own. Raises InstallError.
    """
    tokens = [token.resolve() for token in [ACCOUNT / "token"] if os.access(token, os.R_OK)]  # in a pod
    if why_no_sandbox():
        return prefix_hiding([*user_kubeconfigs(), *tokens])

    empty_file = kubeconfig.with_suffix(".empty")
    empty_file.touch()
    url = urlsplit(cluster.url)
    assert url.hostname and url.port
    sandbox = open_sandbox(
        kubeconfig.with_suffix(".root").resolve(),
        dict.fromkeys(user_kubeconfigs(), kubeconfig) | dict.fromkeys(tokens, empty_file),
        hostname=socket.gethostname(),
        ports=(),
        api=(url.hostname, url.port),
        has_network=setup.engine == "fake" and not setup.has_host_network,  # Other pods are in the machine's network.
    )
    return [*stack.enter_context(sandbox).prefix]
