"""Builds the component `cloud`, which has the role of upstream's cloud-controller-manager."""

import random
from collections.abc import Callable
from functools import partial
from importlib import metadata

from minik8s.api.core_v1 import NODES
from minik8s.client.client import Client
from minik8s.client.compact_nodes import CompactNode
from minik8s.client.manager import Manager
from minik8s.control.cloud import ALL
from minik8s.control.cloud.context import Config, Context
from minik8s.control.cloud.provider import Provider
from minik8s.control.cloud.providers import GROUP, PROVIDERS
from minik8s.kit.time.clock import Clock


def make_manager(config: Config, client: Client, *, clock: Clock, rng: random.Random, identity: str) -> Manager:
    """Returns the component `cloud`.

    Raises ValueError if the provider is unknown, and any exception that the provider raises.
    """
    context = Context(client, config=config, clock=clock, rng=rng, component="cloud-controller-manager")
    if config.provider not in PROVIDERS:
        # A provider may read NODES. In a cache of its own, it could miss the node that a controller asks it about.
        context.substitutes[CompactNode] = NODES
    provider = find_provider(config.provider)(context)
    controllers = [partial(make, provider=provider) for make in ALL if getattr(provider, make.part) is not None]
    return Manager("cloud", context, controllers, lease="cloud-controller-manager", identity=identity)


def find_provider(name: str) -> Callable[[Context], Provider]:
    """Returns the factory of a provider, from minik8s or an installed package. Raises ValueError if there is none."""
    if name in PROVIDERS:
        return PROVIDERS[name]
    installed = metadata.entry_points(group=GROUP)
    for entry in installed.select(name=name):
        try:
            factory: Callable[[Context], Provider] = entry.load()
        except (ImportError, AttributeError) as error:
            raise ValueError(f"{name}: cannot load {entry.value}: {error}") from error
        return factory
    raise ValueError(f"unknown cloud provider {name}; known: {', '.join(sorted({*PROVIDERS, *installed.names}))}")
