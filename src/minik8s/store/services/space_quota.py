"""The quota for the data of a store, which a member checks before it proposes a command."""

from collections.abc import Awaitable, Callable

from minik8s.kit.process.log import get_logger
from minik8s.store.services.service_config import ServiceConfig
from minik8s.store.state import alarms, commands
from minik8s.store.state.mvcc import Mvcc
from minik8s.store.state.state_machine import StoreStateMachine
from minik8s.wire.etcd import rpc_pb2

log = get_logger(__name__)


def is_exceeded_by(command: bytes, config: ServiceConfig, mvcc: Mvcc) -> bool:
    """Whether a command adds data for which the quota has no room."""
    if config.quota_bytes <= 0:
        return False
    # Small keys need many times their size in memory, so their index has a quota, too.
    index_quota_bytes = max(config.quota_bytes, config.index_quota_bytes_min)
    is_full = mvcc.size_bytes + len(command) > config.quota_bytes or mvcc.index_bytes > index_quota_bytes
    return is_full and alarms.command_adds_data(command[:1], command[1:])


async def raise_alarm(
    config: ServiceConfig, machine: StoreStateMachine, propose: Callable[[bytes], Awaitable[object]]
) -> None:
    """Raise the alarm NOSPACE for the whole cluster, unless it is active. Raises what `propose` does."""
    if machine.alarms.list_alarms(rpc_pb2.NOSPACE):
        return
    log.error(
        "the storage quota is reached: compact and delete keys, then disarm the alarm",
        quota_bytes=config.quota_bytes,
        size_bytes=machine.space.mvcc.size_bytes,
        index_bytes=machine.space.mvcc.index_bytes,
    )
    alarm = rpc_pb2.AlarmRequest(action=rpc_pb2.AlarmRequest.ACTIVATE, memberID=config.member_id, alarm=rpc_pb2.NOSPACE)
    await propose(commands.ALARM + alarm.SerializeToString())
