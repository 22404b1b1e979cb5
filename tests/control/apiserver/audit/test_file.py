"""Files of the audit log are turned over, and take any text."""

from minik8s.control.apiserver.audit.file import AuditFile, AuditFileConfig


def test_full_audit_log_is_rotated_and_old_files_are_deleted(tmp_path):
    config = AuditFileConfig(str(tmp_path / "audit.log"), size_mb_max=1, backups_max=2)
    file = AuditFile(config)
    for number in range(5):
        file.write(b"x" * 700_000, now_s=1_700_000_000.0 + number)
    file.close()
    names = sorted(path.name for path in tmp_path.iterdir())
    assert names == ["audit-2023-11-14T22-13-23.000.log", "audit-2023-11-14T22-13-24.000.log", "audit.log"]
    aged = AuditFile(AuditFileConfig(str(tmp_path / "audit.log"), size_mb_max=1, age_days_max=1))
    aged.write(b"x" * 700_000, now_s=1_700_000_000.0 + 200_000)
    aged.close()
    assert len(list(tmp_path.iterdir())) == 2
