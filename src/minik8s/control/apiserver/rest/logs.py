"""Serves `pods/NAME/log`: checks the options, requests the log from the kubelet of the pod, and streams it.

Called by `http`.
"""

import contextlib
from collections.abc import AsyncIterator

import aiohttp
from yarl import URL

from minik8s.api import errors
from minik8s.api.errors import StatusError
from minik8s.api.query import QueryOptions
from minik8s.api.request import Request
from minik8s.api.validation_causes import forbidden, invalid
from minik8s.control.apiserver.handler import UserRequestHandler
from minik8s.control.apiserver.streams.kubelet_lookup import (
    CONNECT_TIMEOUT_S,
    KubeletTls,
    choose_container,
    get_core_object,
    pod_kubelet_address,
)
from minik8s.kit.net.connection_errors import go_error_message
from minik8s.kit.net.http_client import open_session

_BOOLEAN_OPTIONS = ("follow", "previous", "timestamps")
_NUMERIC_OPTIONS = {  # option → (least value, error message)
    "tailLines": (0, "must be greater than or equal to 0"),
    "limitBytes": (1, "must be greater than 0"),
    "sinceSeconds": (1, "must be greater than 0"),
}


def validate_log_options(name: str, options: QueryOptions) -> None:
    """Validates the options of a log request for pod `name`. Raises StatusError BadRequest, Invalid."""
    options.require_well_formed(*_NUMERIC_OPTIONS, "sinceTime")
    causes = []
    for option, (minimum, why) in _NUMERIC_OPTIONS.items():
        number = getattr(options, option)
        if option == "sinceSeconds" and number is not None and options.sinceTime:
            causes.append(forbidden("[]", "at most one of `sinceTime` or `sinceSeconds` may be specified"))
        elif number is not None and number < minimum:
            causes.append(invalid(option, number, why))
    if options.stream is not None:
        causes.append(forbidden("stream", "may not be specified"))
    if causes:
        raise errors.invalid("PodLogOptions", "", name, causes)


@contextlib.asynccontextmanager
async def open_log(
    kubelets: KubeletTls, handler: UserRequestHandler, request: Request
) -> AsyncIterator[AsyncIterator[bytes] | None]:
    """Opens the log of a container, and yields its chunks. Raises StatusError.

    Yields None if the pod is not on a node yet, which is not an error. Objects are read through `handler`, with the
    permissions of the API server itself.
    """
    pod = await get_core_object(handler, "pods", request.name, request.namespace)
    options = request.options
    container = choose_container(pod, options.container)
    kubelet = await pod_kubelet_address(handler, pod)
    if kubelet is None:
        yield None
        return

    host, port = kubelet
    path = f"/containerLogs/{request.namespace}/{request.name}/{container}"
    url = URL.build(scheme="https", host=host, port=port, path=path, query=_kubelet_query(options))
    context = kubelets.unverifying_tls_context() if options.insecureSkipTLSVerifyBackend else kubelets.tls_context()
    timeout = aiohttp.ClientTimeout(total=None, sock_connect=CONNECT_TIMEOUT_S)
    async with open_session(timeout=timeout, auto_decompress=False) as session:
        try:
            # No redirects: they could send the client certificate to another server (CVE-2020-8559).
            async with session.get(url, ssl=context, allow_redirects=False) as response:
                if response.status != 200:
                    raise _kubelet_error(response.status, await response.text())
                yield response.content.iter_any()
        except aiohttp.ClientError as error:
            raise StatusError("", f'Get "{url}": {go_error_message(error)}', code=500) from error


def _kubelet_query(options: QueryOptions) -> dict[str, str]:
    """Returns the options of a log request as the kubelet expects them."""
    query = {name: "true" for name in _BOOLEAN_OPTIONS if getattr(options, name)}
    for name in _NUMERIC_OPTIONS:
        if (number := getattr(options, name)) is not None:
            query[name] = str(number)
    if options.sinceTime:
        query["sinceTime"] = options.sinceTime.isoformat(timespec="seconds").replace("+00:00", "Z")
    return query


def _kubelet_error(status: int, text: str) -> StatusError:
    reason = {400: "BadRequest", 404: "NotFound"}.get(status, "InternalError")
    return StatusError(reason, text.strip() or f"the kubelet responded with status {status}", code=status)
