"""CRI's log format."""

import pytest

from minik8s.node.runtime.logs import BURST_S, FULL_LOG_BYTES_PER_S_MAX, LINE_BYTES_MAX, LineSplitter, LogFile


@pytest.mark.parametrize(
    ("pieces", "entries"),
    [
        pytest.param([b"a\n"], [b"F a"], id="a line"),
        pytest.param([b"a", b"b\nc\n"], [b"F ab", b"F c"], id="a line in two pieces"),
        pytest.param([b"\n\n"], [b"F ", b"F "], id="empty lines"),
        pytest.param([b"a\nb"], [b"F a", b"P b"], id="no newline at the end"),
        pytest.param([b"\xff\x00\n"], [b"F \xff\x00"], id="bytes that are no text"),
        pytest.param(
            [b"x" * (LINE_BYTES_MAX + 2) + b"\n"], [b"P " + b"x" * LINE_BYTES_MAX, b"F xx"], id="a line too long"
        ),
        pytest.param([b"x" * LINE_BYTES_MAX, b"y\n"], [b"P " + b"x" * LINE_BYTES_MAX, b"F y"], id="in pieces"),
        pytest.param([], [], id="nothing"),
    ],
)
def test_container_output_is_split_into_cri_log_entries(pieces, entries):
    splitter = LineSplitter("stdout")
    written = b"".join(splitter.feed(piece, 1.5) for piece in pieces) + splitter.flush(1.5)
    assert written == b"".join(b"1970-01-01T00:00:01.5%08dZ stdout %b\n" % each for each in enumerate(entries))


def test_log_timestamps_strictly_increase_unless_the_clock_is_set_back():
    splitter = LineSplitter("stdout")
    written = b"".join(splitter.feed(b"a\n" * 1500, now_s) for now_s in (100.0, 100.000001, 50.0))
    times = [entry.split()[0] for entry in written.splitlines()]
    assert times[:3000] == sorted(set(times[:3000]))
    assert times[3000] == b"1970-01-01T00:00:50.000000000Z"


def test_output_is_discarded_without_error_if_the_log_path_is_empty():
    log = LogFile("")
    log.reopen()
    log.append(b"lost")
    log.close()


def test_timestamps_of_lines_that_are_read_at_the_end_of_a_second_stay_valid():
    times = [entry.split()[0] for entry in LineSplitter("stdout").feed(b"a\n" * 1500, 0.999999).splitlines()]
    assert times == sorted(set(times))
    assert {len(time) for time in times} == {len("1970-01-01T00:00:00.000000000Z")}


def test_full_log_grows_slowly_until_it_is_rotated(tmp_path):
    path = tmp_path / "0.log"
    path.write_bytes(bytes(FULL_LOG_BYTES_PER_S_MAX))  # from an earlier runtime
    log = LogFile(str(path), full_bytes=2 * FULL_LOG_BYTES_PER_S_MAX)

    def pause_after_write_s(now_s: float) -> float:
        log.append(bytes(FULL_LOG_BYTES_PER_S_MAX))
        return log.pause_after_s(FULL_LOG_BYTES_PER_S_MAX, now_s)

    assert pause_after_write_s(0.0) == pytest.approx(1 - BURST_S)
    path.rename(tmp_path / "0.log.1")
    log.reopen()
    assert pause_after_write_s(1.0) == 0
    log.close()
