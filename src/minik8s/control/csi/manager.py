"""The component `storage`: waits until a CSI driver responds, and then runs the controllers in ALL for it."""

import asyncio
import random
from collections.abc import Mapping
from dataclasses import dataclass, field

from prometheus_client import CollectorRegistry

from minik8s.client.client import Client
from minik8s.client.csi_connection import CsiConnection, CsiConnectionError
from minik8s.client.leader import LeaderElectionTiming
from minik8s.client.manager import Manager
from minik8s.control.csi import ALL
from minik8s.control.csi.context import Config, Context, CsiDriverInfo, read_driver_info
from minik8s.kit.data.backoff import Backoff
from minik8s.kit.process.health import Check
from minik8s.kit.process.log import get_logger
from minik8s.kit.time.clock import Clock

log = get_logger(__name__)


def make_manager(config: Config, client: Client, *, clock: Clock, rng: random.Random, identity: str) -> Manager:
    """Returns the controllers of a driver. Each driver has its own leader election Lease."""
    component = f"storage {config.driver.name}"
    context = Context(client, config=config, clock=clock, rng=rng, component=component)
    lease = f"external-storage-{config.driver.name.replace('.', '-')}"
    return Manager("storage", context, ALL, lease=lease, identity=identity)


@dataclass(slots=True)
class StorageControllers:
    """The component `storage`: runs the storage controllers for the CSI driver at `socket`, once it responds."""

    socket: str
    client: Client
    clock: Clock
    rng: random.Random
    identity: str
    leader_elect: bool = True
    timing: LeaderElectionTiming = field(default_factory=LeaderElectionTiming)
    name: str = "storage"
    registry: CollectorRegistry = field(default_factory=CollectorRegistry)
    _manager: Manager | None = None

    def checks(self) -> Mapping[str, Check]:
        """Returns the checks of /readyz."""
        if self._manager:
            return self._manager.checks()
        return {"driver": lambda: None if self._manager else f"no CSI driver has responded at {self.socket}"}

    async def run(self) -> None:
        """Runs the controllers until cancelled."""
        plugin = CsiConnection(self.socket)
        try:
            driver = await self._wait_for_driver(plugin)
            config = Config(driver, leader_elect=self.leader_elect, timing=self.timing)
            self._manager = make_manager(config, self.client, clock=self.clock, rng=self.rng, identity=self.identity)
            await self._manager.run()
        finally:
            await plugin.close()

    async def _wait_for_driver(self, plugin: CsiConnection) -> CsiDriverInfo:
        backoff = Backoff(self.rng, first_s=0.1, max_s=2.0)
        while True:
            try:
                driver = await read_driver_info(plugin)
            except CsiConnectionError as error:
                log.info("waiting for the CSI driver", socket=self.socket, error=str(error))
                await asyncio.sleep(backoff.next_delay_s())
            else:
                log.info("connected to the CSI driver", driver=driver.name)
                return driver
