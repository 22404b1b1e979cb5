"""What the log is spared."""

import asyncio
import io
import logging

import pytest
from aiohttp import web

from minik8s.kit.process import log

GOOD, BAD = b"GET / HTTP/1.1\r\nHost: h\r\n\r\n", b"GET /\x01 HTTP/1.1\r\nHost: h\r\n\r\n"


@pytest.mark.parametrize(("request_", "is_logged"), [(BAD, False), (GOOD, True)])
def test_traceback_is_logged_for_handler_exceptions_but_not_for_malformed_requests(request_: bytes, is_logged: bool):
    async def fail(http: web.Request) -> web.Response:
        raise RuntimeError("a bug")

    async def main() -> None:
        app = web.Application()
        app.router.add_get("/", fail)
        runner = web.AppRunner(app, access_log=None)
        await runner.setup()
        await web.TCPSite(runner, "127.0.0.1", 0).start()
        reader, writer = await asyncio.open_connection(*runner.addresses[0])
        writer.write(request_)
        assert await reader.readline()
        writer.close()
        await runner.cleanup()

    stream = io.StringIO()
    log.configure(stream=stream)
    asyncio.run(main())
    assert ("a bug" in stream.getvalue()) is is_logged
    assert ("Traceback" in stream.getvalue()) is is_logged


def test_configuring_logging_again_keeps_the_existing_handler():
    stream = io.StringIO()
    log.configure("error", stream)
    (handler,) = logging.getLogger().handlers
    log.configure("error", stream)
    assert logging.getLogger().handlers == [handler]
    log.configure("info", stream)
    log.get_logger("minik8s.a").info("heard", once="yes")
    assert stream.getvalue().count("heard once=yes") == 1
