"""Builds the component `controllers`, which has the role of upstream's kube-controller-manager."""

import random
from collections.abc import Iterable
from typing import Any

from minik8s.client.client import Client
from minik8s.client.in_flight import COUNTED_S
from minik8s.client.manager import Manager
from minik8s.control.controllers import ALL
from minik8s.control.controllers.shared.context import Config, Context
from minik8s.kit.time.clock import Clock


def make_manager(
    config: Config,
    client: Client,
    *,
    clock: Clock,
    rng: random.Random,
    identity: str,
    controllers: Iterable[Any] = ALL,
) -> Manager:
    """Returns the component `controllers`, which runs the given controllers."""
    context = Context(client, config=config, clock=clock, rng=rng, component="minik8s-controllers")
    return Manager(
        "controllers", context, controllers, lease="kube-controller-manager", identity=identity, slow_after_s=COUNTED_S
    )
