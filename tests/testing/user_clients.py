"""A user's clients, for `test_isolated_environment`. Each function configures one, and returns its request."""

import asyncio
import logging
import sys
from pathlib import Path


def official():
    from kubernetes import client, config

    config.load_kube_config()
    api = client.CoreV1Api()
    return lambda: api.read_namespace("default")


def kopf():
    import kopf

    login = kopf.login_with_kubeconfig(logger=logging.getLogger(), settings=kopf.OperatorSettings())
    logins = [login]
    stop = asyncio.Event()

    @kopf.on.login(errors=kopf.ErrorsMode.PERMANENT)
    def log_in(**_):
        return logins.pop()

    @kopf.on.event("namespaces")
    async def see(**_):
        stop.set()

    settings = kopf.OperatorSettings()
    settings.networking.error_backoffs = []
    return lambda: asyncio.run(kopf.operator(standalone=True, clusterwide=True, settings=settings, stop_flag=stop))


def kr8s():
    import kr8s

    return kr8s.api().version


def lightkube():
    import lightkube
    from lightkube.resources.core_v1 import Namespace

    client = lightkube.Client()
    return lambda: client.get(Namespace, "default")


def store():
    from minik8s.store.client import StoreClient

    client = StoreClient(timeout_s=2)
    return lambda: client.get("key")


def configure(name):
    """Returns a function that makes the request, and writes how it has ended into the file `outcome`."""
    try:
        request = globals()[name]()
    except Exception as error:  # kr8s asks for the server's version at once.
        Path("outcome").write_text(repr(error))
        return lambda: None

    def attempt():
        try:
            request()
            Path("outcome").write_text("served")
        except Exception as error:
            Path("outcome").write_text(repr(error))

    return attempt


if __name__ == "__main__":
    configure(sys.argv[1])()
