"""The registry of cloud providers, by the name that `--cloud-provider` takes.

PROVIDERS has those of minik8s. Installed packages add others by the entry point group `minik8s.cloud.providers`; each
entry point names a function that takes a Context.
"""

from collections.abc import Callable, Mapping

from minik8s.control.cloud.context import Context
from minik8s.control.cloud.provider import Provider
from minik8s.control.cloud.providers.local import make_local_provider

GROUP = "minik8s.cloud.providers"
PROVIDERS: Mapping[str, Callable[[Context], Provider]] = {"local": make_local_provider}
