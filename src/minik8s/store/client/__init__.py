"""A client of the store and of etcd that changes members by itself: `StoreClient`, or `AsyncStoreClient` for asyncio.

with StoreClient("127.0.0.1:2379") as client:
    client.put("greeting", "hello")
"""

from minik8s.store.client.async_client import AsyncStoreClient
from minik8s.store.client.blocking_client import Leadership, Lease, Lock, StoreClient, Watch
from minik8s.store.client.errors import (
    Compacted,
    LeaseExpired,
    LockLost,
    LockTimeout,
    OutcomeUnknown,
    PermissionDenied,
    StoreError,
    StoreUnavailable,
)
from minik8s.store.client.lease import AsyncLease
from minik8s.store.client.lock import AsyncLeadership, AsyncLock
from minik8s.store.client.operations import Compare, Delete, Get, Put
from minik8s.store.client.results import EndpointStatus, Event, KeyValue, RangeResult, TxnResult
from minik8s.store.client.watch import AsyncWatch

__all__ = [
    "AsyncLeadership",
    "AsyncLease",
    "AsyncLock",
    "AsyncStoreClient",
    "AsyncWatch",
    "Compacted",
    "Compare",
    "Delete",
    "EndpointStatus",
    "Event",
    "Get",
    "KeyValue",
    "Leadership",
    "Lease",
    "LeaseExpired",
    "Lock",
    "LockLost",
    "LockTimeout",
    "OutcomeUnknown",
    "PermissionDenied",
    "Put",
    "RangeResult",
    "StoreClient",
    "StoreError",
    "StoreUnavailable",
    "TxnResult",
    "Watch",
]
