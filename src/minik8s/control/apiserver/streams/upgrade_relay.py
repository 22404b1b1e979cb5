"""Connects a client to another server after a protocol upgrade (101 Switching Protocols), and relays the bytes.

Called by `kubelet_stream_proxy` and, for WebSockets to pods and Services, by `rest/proxy_subresources`.
"""

from collections.abc import Awaitable

from aiohttp import web

from minik8s.control.apiserver.request.warnings import warning_header_value
from minik8s.control.apiserver.request_lifecycle import SWITCHED, RequestContext
from minik8s.control.apiserver.streams.forwarded_headers import forwarded_response_headers
from minik8s.control.apiserver.streams.relay import run_until_first_ends
from minik8s.kit.net import upgrade
from minik8s.kit.net.bytestream import SocketStream, relay


async def relay_upgraded(
    http: web.Request, exchange: RequestContext, switching: Awaitable[SocketStream]
) -> web.Response:
    """Sends 101 to the client after the server did, and relays bytes until either side closes.

    Or sends the server's error.
    """
    try:
        server = await switching
    except upgrade.UpgradeRefused as refused:
        return refused_upgrade_response(refused)
    exchange.record_response_start(SWITCHED)
    headers = forwarded_response_headers(server.headers.items())
    for warning in exchange.warnings:
        headers.add("Warning", warning_header_value(warning))
    try:
        client = await upgrade.accept_upgrade(http, server.headers["Upgrade"], headers.items())
    except ConnectionError:
        await server.close()
    else:
        await run_until_first_ends(relay(client, server), exchange.ending.wait())
    return web.Response(status=SWITCHED)  # Not sent: 101 was sent already, or the client has disconnected.


def refused_upgrade_response(refused: upgrade.UpgradeRefused) -> web.Response:
    """Returns the server's response to a rejected upgrade.

    As upstream, a redirect becomes 502, because following it could send the API server's certificate to another server.
    """
    if 300 <= refused.status < 400:
        why = "the backend attempted to redirect this request, which is not permitted"
        return web.Response(status=502, text=f"{why}\n", headers={"X-Content-Type-Options": "nosniff"})
    return web.Response(
        status=refused.status, body=refused.body, headers=forwarded_response_headers(refused.headers.items())
    )
