"""Repeats the checks of `minik8s why` for a live timeline, while a page shows it."""

import asyncio
import threading
from collections.abc import Callable
from concurrent.futures import Future

from minik8s.kit.time.clock import SystemClock
from minik8s.tools.timeline.document import ObjectChecks
from minik8s.tools.ui.live_timeline import LiveTimeline

_POLL_EVERY_S = 0.2
_REST_MIN_S = 1.0  # It rests as long as the checks have taken, if that is longer.
_UNCHANGED_S = 10.0  # Logs and listening ports change without a write.


async def watch_object_checks(check: Callable[[], ObjectChecks], timeline: LiveTimeline) -> None:
    """Check after each change of the objects, until cancelled."""
    clock = SystemClock()
    checked_count = -1
    due_s = 0.0
    while True:
        if not timeline.reader_count:
            timeline.set_checks(None)  # The next page must not get an old result.
            due_s = 0.0
        elif timeline.change_count != checked_count or clock.monotonic_s() >= due_s:
            checked_count = timeline.change_count
            began_s = clock.monotonic_s()
            timeline.set_checks(await _in_daemon_thread(check))
            await asyncio.sleep(max(_REST_MIN_S, clock.monotonic_s() - began_s))
            due_s = clock.monotonic_s() + _UNCHANGED_S
        await asyncio.sleep(_POLL_EVERY_S)


async def _in_daemon_thread(check: Callable[[], ObjectChecks]) -> ObjectChecks:
    """Unlike with `asyncio.to_thread`, Ctrl-C does not wait for a cluster that does not respond."""
    result: Future[ObjectChecks] = Future()
    result.set_running_or_notify_cancel()

    def run() -> None:
        try:
            result.set_result(check())
        except BaseException as error:
            result.set_exception(error)

    threading.Thread(target=run, name="minik8s-object-checks", daemon=True).start()
    return await asyncio.wrap_future(result)
