"""Executes Range requests on the keys of the store. Returns encoded responses without their header. Pure."""

from collections.abc import Callable, Iterable, Iterator
from operator import attrgetter
from typing import Any

from minik8s.kit.data.pieced_bytes import PiecedBytes, concatenate
from minik8s.store import protobuf_encoding
from minik8s.store.state.key_versions import KeyVersion
from minik8s.store.state.mvcc import Mvcc
from minik8s.store.state.response_body import JOINED_BYTES_MAX, Body
from minik8s.wire.etcd import kv_pb2, rpc_pb2

# The numbers of the fields of RangeResponse.
_KVS_FIELD = 2
_MORE_FIELD = 3
_COUNT_FIELD = 4

_FRAMED = attrgetter("framed")  # A record keeps itself encoded as an item of `kvs`.
_COUNT_OF_ONE = protobuf_encoding.integer_field(_COUNT_FIELD, 1)
_NO_BOUND = 1 << 63  # Higher than any revision. A request says "no upper bound" with 0.
SORT_KEYS: dict[int, Callable[[KeyVersion], Any]] = {
    rpc_pb2.RangeRequest.KEY: lambda record: record.key,
    rpc_pb2.RangeRequest.VERSION: lambda record: record.version,
    rpc_pb2.RangeRequest.CREATE: lambda record: record.create_revision,
    rpc_pb2.RangeRequest.MOD: lambda record: record.mod_revision,
    rpc_pb2.RangeRequest.VALUE: lambda record: record.value,
}


def read_one_key(mvcc: Mvcc, request: rpc_pb2.RangeRequest) -> Body:
    """Return the fields of RangeResponse after the header, for a request without a `range_end`.

    Raises EtcdError if the revision is not available.
    """
    if not _is_plain_get(request):
        records, ending = select_records(mvcc, request)
        body = concatenate([*encode_each(records, request), ending])
        return bytes(body) if len(body) <= JOINED_BYTES_MAX else body
    record = mvcc.get(request.key, mvcc.resolve_revision(request.revision))
    if record is None:
        return b""
    if len(record.framed) <= JOINED_BYTES_MAX:
        return record.framed + _COUNT_OF_ONE
    return PiecedBytes([record.framed, _COUNT_OF_ONE], len(record.framed) + len(_COUNT_OF_ONE))


def select_records(mvcc: Mvcc, request: rpc_pb2.RangeRequest) -> tuple[list[KeyVersion], bytes]:
    """Return the records of a RangeResponse, and the encoded fields that follow them.

    `count` ignores limit and filters. `more` is True if the limit removed keys that passed the filters.
    """
    if request.count_only:
        count = mvcc.count(request.key, request.range_end, revision=request.revision)
        return [], encode_ending(more=False, count=count)

    limit = max(request.limit, 0)  # 0 means no limit.
    can_limit_scan = can_limit_during_scan(request)
    scan_limit = limit + 1 if limit and can_limit_scan else 0  # One further record shows that there are more.
    records, count = mvcc.range(request.key, request.range_end, revision=request.revision, limit=scan_limit)
    if not can_limit_scan or request.sort_target:
        records = filter_and_sort(records, request)

    has_more = 0 < limit < len(records)
    if has_more:
        del records[limit:]
    return records, encode_ending(more=has_more, count=count)


def encode_ending(*, more: bool, count: int) -> bytes:
    """Encode the last two fields of RangeResponse."""
    return protobuf_encoding.integer_field(_MORE_FIELD, more) + protobuf_encoding.integer_field(_COUNT_FIELD, count)


def filter_and_sort(records: list[KeyVersion], request: rpc_pb2.RangeRequest) -> list[KeyVersion]:
    """Apply the filters and the order of a request to records that are in the order of their keys."""
    if not can_limit_during_scan(request):
        records = _filter_by_revisions(records, request)
    return (
        _sort_records(records, request) if len(records) > 1 and (request.sort_order or request.sort_target) else records
    )


def encode_each(records: Iterable[KeyVersion], request: rpc_pb2.RangeRequest) -> Iterator[bytes]:
    """Encode the items of the field `kvs` of RangeResponse."""
    return map(_encode_without_value if request.keys_only else _FRAMED, records)


def can_limit_during_scan(request: rpc_pb2.RangeRequest) -> bool:
    """Whether the limit applies during the scan. As in etcd, it does with a sort target that has no order."""
    return not (
        request.sort_order
        or request.min_mod_revision
        or request.max_mod_revision
        or request.min_create_revision
        or request.max_create_revision
    )


def _is_plain_get(request: rpc_pb2.RangeRequest) -> bool:
    """Whether a request wants one key with its value, without a filter. Most requests do."""
    return not (request.range_end or request.count_only or request.keys_only) and can_limit_during_scan(request)


def _filter_by_revisions(records: list[KeyVersion], request: rpc_pb2.RangeRequest) -> list[KeyVersion]:
    min_mod = request.min_mod_revision
    max_mod = request.max_mod_revision or _NO_BOUND
    min_create = request.min_create_revision
    max_create = request.max_create_revision or _NO_BOUND
    return [
        record
        for record in records
        if min_mod <= record.mod_revision <= max_mod and min_create <= record.create_revision <= max_create
    ]


def _sort_records(records: list[KeyVersion], request: rpc_pb2.RangeRequest) -> list[KeyVersion]:
    # A target without an order sorts in ascending order. Python's sort keeps equal records in the order of their keys.
    descending = request.sort_order == rpc_pb2.RangeRequest.DESCEND
    return sorted(records, key=SORT_KEYS[request.sort_target], reverse=descending)


def _encode_without_value(record: KeyVersion) -> bytes:
    kv = kv_pb2.KeyValue(
        key=record.key,
        create_revision=record.create_revision,
        mod_revision=record.mod_revision,
        version=record.version,
        lease=record.lease,
    )
    return protobuf_encoding.message_field(_KVS_FIELD, kv.SerializeToString())
