"""Runs several components in one process, which saves memory and starts faster.

The supervisor of a compact cluster uses it until a fault hits one of them. Each argument is a JSON list with the
module of a command and the arguments of that command.

With --front-proxy, the components share one connection to each API server, which saves their TLS handshakes. Each of
their requests names the user of the component's own certificate.
"""

import importlib
import json
from pathlib import Path

import click

from minik8s.cli.options.component import SharedProcess
from minik8s.client.transport_grpc import GrpcTransport
from minik8s.kit.crypto.tls import Identity
from minik8s.kit.process import run


@click.command()
@click.option("--front-proxy", nargs=4, metavar="SERVERS CERTIFICATE KEY CA")
@click.argument("components", nargs=-1)
def command(front_proxy: tuple[str, str, str, str] | None, components: tuple[str, ...]) -> None:
    """Run several components in this process until a signal, or until one of them ends."""
    together = SharedProcess()
    if front_proxy:
        servers, *files = front_proxy
        together.proxy = GrpcTransport(servers.split(","), Identity(*map(Path, files)))
    for each in components:
        module, *args = json.loads(each)
        importlib.import_module(module).command.main(args=args, obj=together, standalone_mode=False)
    raise SystemExit(run.serve_all(together.parts, time_dir=together.time_dir))
