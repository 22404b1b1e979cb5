"""The server of `minik8s ui` for an API server without TLS. It prints the URL of its page.

`bench ui` measures its memory. So it is a process of its own, and imports only what `minik8s ui` does.
"""

import asyncio
import secrets
import sys

from minik8s.tools.ui.recorder import TimelineRecorder
from minik8s.tools.ui.server import PageServer
from minik8s.tools.ui.user_api import UserApiClient, UserApiCredentials


async def serve(api_url: str) -> None:
    """Serve the page until the process ends."""
    api = UserApiClient(UserApiCredentials(api_url, None, {}))
    recorder = TimelineRecorder(api, "large", "default", None)
    server = PageServer(recorder, api, None, secrets.token_urlsafe())
    await server.start(0)
    print(server.url, flush=True)
    await recorder.run()


if __name__ == "__main__":
    asyncio.run(serve(sys.argv[1]))
