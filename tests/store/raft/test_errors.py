"""An error that stops a member says what is wrong, and in which directory."""

from pathlib import Path

import pytest

from minik8s.kit.process.advice import advised_member_recovery
from minik8s.store.raft.errors import LogCorrupt, MemberDataDamaged, MemberDataLost, MemberRemoved, MembersNotInFlags

DATA = Path("/srv/store")


@pytest.mark.parametrize("path", [DATA / "wal", DATA / "snap", DATA / "wal/1.log"])
def test_corrupt_log_names_the_damage_and_advises_on_the_whole_data_directory(path):
    error = LogCorrupt(path, 7, "bad checksum")
    assert (error.path, error.offset, error.why) == (path, 7, "bad checksum")
    assert str(error) == f"{path}: corrupt at byte 7: bad checksum. {advised_member_recovery(DATA, 'NAME')}"


def test_error_about_the_data_of_a_member_names_the_directory():
    assert "remove its data directory /srv/store" in str(MemberRemoved("a", DATA))
    assert "according to b, but /srv/store has no data" in str(MemberDataLost("a", DATA, "b"))
    assert "/srv/store belongs to a store that also has b, c:" in str(MembersNotInFlags(DATA, ["c", "b"]))
    assert "/srv/store: no log." in str(MemberDataDamaged("a", DATA, "no log"))
