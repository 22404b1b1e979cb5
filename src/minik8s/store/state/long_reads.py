"""Reads and hashes many keys in steps of a few milliseconds. Pure; the services run the steps.

The first step pins the keys (`Mvcc.pin_range`). So the result is that of `execute_range` or `Mvcc.hash_kv` at that
moment, whatever is written, compacted or restored between the steps. Close a generator that you do not finish.
"""

import heapq
import zlib
from collections.abc import Generator, Iterable, Iterator
from io import BytesIO
from itertools import chain, islice
from typing import TypeVar

from minik8s.store import protobuf_encoding
from minik8s.store.state import range as ranges
from minik8s.store.state.mvcc import FROM_KEY, KeyVersion, Mvcc
from minik8s.wire.etcd import rpc_pb2

_T = TypeVar("_T")
Steps = Generator[None, None, _T]
"""Work that yields where other work may run, and returns its result."""

_KEYS_AT_ONCE_MAX = 10_000  # the largest page that kube-apiserver asks for
_KEYS_PER_STEP = 1000
_BYTES_PER_STEP = 2 << 20


def is_long(mvcc: Mvcc, request: rpc_pb2.RangeRequest) -> bool:
    """Whether a request reads so many keys that it needs `range_steps`."""
    if not request.range_end or request.count_only:
        return False
    if 0 < request.limit <= _KEYS_AT_ONCE_MAX and ranges.can_limit_during_scan(request):
        return False
    return mvcc.count_candidates(request.key, request.range_end, request.revision) > _KEYS_AT_ONCE_MAX


def range_steps(mvcc: Mvcc, request: rpc_pb2.RangeRequest, header: bytes) -> Steps[bytes]:
    """Return the RangeResponse to a request that `is_long`. Raises EtcdError if the revision is not available."""
    runs, count = yield from _read_sorted_runs(mvcc, request)
    records: Iterator[KeyVersion]
    is_descending = request.sort_order == request.DESCEND
    if request.sort_target == request.KEY:
        records = chain.from_iterable(reversed(runs) if is_descending else runs)
    else:
        records = heapq.merge(*runs, key=ranges.SORT_KEYS[request.sort_target], reverse=is_descending)
    response = BytesIO()  # Joining the parts at the end would be one long step.
    response.write(header)
    for part in _split_into_steps(islice(records, max(request.limit, 0) or None)):
        response.write(ranges.encode_records(part, request))
        yield
    more = 0 < request.limit < sum(map(len, runs))
    response.write(protobuf_encoding.integer_field(3, more) + protobuf_encoding.integer_field(4, count))
    return response.getvalue()


def hash_steps(mvcc: Mvcc, revision: int) -> Steps[int]:
    """Return the CRC32 of all versions up to `revision`, which must be available."""
    crc = 0
    with mvcc.pin_range(b"", FROM_KEY) as pin:
        for start in range(0, len(pin.keys), _KEYS_PER_STEP):
            versions = chain.from_iterable(map(pin.uncompacted_versions, pin.keys[start : start + _KEYS_PER_STEP]))
            for part in _split_into_steps(versions):
                crc = zlib.crc32(b"".join([record.framed for record in part if record.mod_revision <= revision]), crc)
                yield
    return crc


def _read_sorted_runs(mvcc: Mvcc, request: rpc_pb2.RangeRequest) -> Steps[tuple[list[list[KeyVersion]], int]]:
    """Return the records that pass the filters, in lists that are each sorted, and the number of keys in the range."""
    revision = mvcc.resolve_revision(request.revision)
    is_page = request.limit > 0 and ranges.can_limit_during_scan(request)
    count = mvcc.count(request.key, request.range_end, revision=revision) if is_page else 0
    runs, read_count = [], 0
    with mvcc.pin_range(request.key, request.range_end) as pin:
        wanted_count = request.limit + 1 if is_page else len(pin.keys)
        for start in range(0, len(pin.keys), _KEYS_PER_STEP):
            yield
            records = [record for key in pin.keys[start : start + _KEYS_PER_STEP] if (record := pin.get(key, revision))]
            del records[wanted_count - read_count :]
            read_count += len(records)
            runs.append(ranges.filter_and_sort(records, request))
            if read_count == wanted_count:
                break
    return runs, count if is_page else read_count


def _split_into_steps(records: Iterable[KeyVersion]) -> Iterator[list[KeyVersion]]:
    """Yield at least one part, as finding no records takes time, too."""
    part: list[KeyVersion] = []
    size_bytes = 0
    for record in records:
        if len(part) >= _KEYS_PER_STEP or size_bytes >= _BYTES_PER_STEP:
            yield part
            part, size_bytes = [], 0
        part.append(record)
        size_bytes += len(record.framed)
    yield part
