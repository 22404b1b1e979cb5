"""When the next request may begin."""

from minik8s.control.apiserver.fairness.event_loop_load import EventLoopLoadMeter


def began(worked_us):
    """In which rounds a request begins, by what the loop's thread does in each."""
    used_s, rounds = 0.0, []
    pace = EventLoopLoadMeter(lambda: used_s)
    for number, worked in enumerate(worked_us):
        used_s += worked * 1e-6
        if pace.has_spare_capacity():
            rounds.append(number)
    return rounds


def test_next_request_starts_when_the_event_loop_is_idle():
    steps = [200, 40, 300, 150, 8]
    assert began(steps * 3) == [4, 9, 14]
    assert began([8] * 9) == [2, 5, 8], "its first steps are short"


def test_requests_still_start_when_the_event_loop_is_never_idle():
    assert began([1000] * 24) == [11, 23]
