"""Numbered records in a volume, by which a check sees lost writes, foreign data and inconsistent copies.

Even numbers are at the start of the file or device, and odd ones far behind. A writer syncs each record before the
next. So each state that the volume has had contains the records 1 to N, and a copy that took its time does not.
"""

from pathlib import Path

from tests.node.disks.machine import write_synced

RECORD_BYTES = 16
FAR_BYTES = 8 << 20
_AREA_BYTES = 1 << 18


def records_file(place: Path) -> Path:
    """Returns where the records are in a published volume."""
    return place / "records" if place.is_dir() else place


def write_record(place: Path, owner: str, number: int) -> None:
    offset = number // 2 * RECORD_BYTES + number % 2 * FAR_BYTES
    write_synced(records_file(place), f"{owner:<6} {number:08}\n".encode(), offset)


def shell_to_write(file: str, owner: str) -> str:
    """Returns a command that does what `write_record` does, for the number `$n`."""
    seek = f"$((n / 2 + n % 2 * {FAR_BYTES // RECORD_BYTES}))"
    return (
        f"printf '%-6s %08d\\n' {owner} $n | dd of={file} bs={RECORD_BYTES} seek={seek} conv=notrunc,fsync 2>/dev/null"
    )


def check_records(place: Path, owner: str, acknowledged: int) -> int:
    """Checks that a volume has a state of its owner's, with all acknowledged records. Returns the last number."""
    data = b""
    if records_file(place).exists():
        with records_file(place).open("rb") as file:
            for start in (0, FAR_BYTES):
                file.seek(start)
                data += file.read(_AREA_BYTES)
    records = [line.split() for line in data.replace(b"\0", b"").decode(errors="replace").splitlines()]
    assert {record[0] for record in records} <= {owner}, f"a volume of {owner} has foreign data: {records[:3]}"
    numbers = sorted(int(record[1]) for record in records)
    missing = sorted(set(range(1, max([acknowledged, *numbers]) + 1)).difference(numbers))
    lost = "lost acknowledged records" if missing and missing[0] <= acknowledged else "a state that it never had"
    assert not missing, f"a volume of {owner} has {lost}: it lacks {missing[:10]}"
    return len(numbers)
