"""What programs of earlier releases expect of the store's service. The import hook adds it to the class."""

import functools
import inspect
from collections.abc import Awaitable, Callable
from types import ModuleType
from typing import TYPE_CHECKING

from minik8s.store.services.callers import ANONYMOUS, Caller
from minik8s.wire.etcd import rpc_pb2

if TYPE_CHECKING:
    from minik8s.store.services.service import KvWatchLeaseService


def add_old_methods(module: ModuleType) -> None:
    """Adds the old methods to the class KvWatchLeaseService of a module that has just been loaded."""
    base = module.KvWatchLeaseService
    base.auth_status = _auth_status
    base.__init_subclass__ = classmethod(functools.partial(_adapt_overrides_without_caller, base))


async def _auth_status(service: "KvWatchLeaseService", request: bytes, caller: Caller = ANONYMOUS) -> bytes:
    """Returns whether authentication is enabled, as this member knows it. `AuthService.status` is linearizable."""
    service.auth.check_root(await service.callers.user_of(caller))
    return rpc_pb2.AuthStatusResponse(
        header=service.response_header(service.mvcc.revision),
        enabled=service.auth.is_enabled,
        authRevision=service.auth.records.revision,
    ).SerializeToString()


def _adapt_overrides_without_caller(base: type, subclass: type) -> None:
    """Lets a subclass override methods without their parameter `caller`, which earlier releases lack.

    The caller is lost in such a method. So while authentication is enabled, its calls are refused as anonymous.
    """
    for name, method in vars(base).items():
        override = getattr(subclass, name, None)
        if not inspect.iscoroutinefunction(method) or not inspect.isfunction(override) or override is method:
            continue
        if list(inspect.signature(method).parameters)[2:] == ["caller"] and not _accepts_caller(override):
            setattr(subclass, name, _ignoring_caller(override))


def _accepts_caller(method: Callable[..., object]) -> bool:
    parameters = inspect.signature(method, follow_wrapped=False).parameters
    return "caller" in parameters or any(value.kind == value.VAR_POSITIONAL for value in parameters.values())


def _ignoring_caller(method: Callable[..., Awaitable[object]]) -> Callable[..., Awaitable[object]]:
    @functools.wraps(method)
    async def call(self: object, request: object, caller: Caller | None = None) -> object:
        return await method(self, request)

    return call
