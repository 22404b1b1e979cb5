"""Writes the controller's address to the status of Ingresses, and emits events about their configuration errors."""

import asyncio
import random
from collections.abc import Iterable, Mapping
from typing import NamedTuple

import msgspec

from minik8s.api.meta_v1 import key_of
from minik8s.api.networking_v1 import INGRESSES, Ingress, IngressLoadBalancerIngress
from minik8s.client.client import Client
from minik8s.client.controller import Controller, Writes
from minik8s.client.events import NORMAL, WARNING, EventRecorder
from minik8s.client.informer import Informer
from minik8s.client.workqueue import WorkQueue
from minik8s.node.ingress.ingresses.listeners import ProxyChoice


class _ServedIngress(NamedTuple):
    """A version of an Ingress, with its configuration errors. Each change causes events."""

    uid: str
    generation: int | None
    errors: list[str]


class IngressStatusWriter:
    """Writes the controller's address to the status of Ingresses, and emits events about their errors.

    It retries until the status is up to date.
    """

    def __init__(
        self,
        client: Client,
        ingresses: Informer[Ingress],
        events: EventRecorder,
        address: IngressLoadBalancerIngress,
        *,
        rng: random.Random,
    ) -> None:
        self._ingresses = ingresses
        self._events = events
        self._address = address
        self._served: dict[str, _ServedIngress] = {}
        self._proxy_messages: dict[str, str] = {}
        """The last event about the proxy that serves an Ingress, by its uid."""
        self._knows_served = asyncio.Event()
        self._queue = WorkQueue(rng)
        informers = {INGRESSES.plural: ingresses}
        self._controller = Controller(
            "ingress-status", self._reconcile, queue=self._queue, client=client, informers=informers, workers=1
        )

    def set_served_ingresses(self, served: Iterable[Ingress], faults: Mapping[str, list[str]]) -> None:
        """Sets which Ingresses are served, and their configuration errors."""
        current = {}
        for ingress in served:
            meta = ingress.metadata
            key = key_of(ingress)
            current[key] = _ServedIngress(meta.uid, meta.generation, faults.get(key, []))
            if current[key] != self._served.get(key):
                self._emit_error_events(ingress, current[key].errors)
        self._served = current
        self._knows_served.set()
        for key in self._ingresses.items:
            self._queue.add(key)

    def report_proxy(self, choice: ProxyChoice) -> None:
        """Emits an event for each served Ingress that another proxy serves than before, or for another reason."""
        messages = {}
        for key, served in self._served.items():
            type_, reason, message = _proxy_event(choice, key)
            messages[served.uid] = message
            if message != self._proxy_messages.get(served.uid) and (ingress := self._ingresses.get(key)):
                self._events.event(_with_kind(ingress), type_, reason, message)
        self._proxy_messages = messages

    async def run(self) -> None:
        """Writes until cancelled. Another instance may have written before."""
        await self._knows_served.wait()  # Until then, each Ingress would seem not to be served, and lose its address.
        for key in self._ingresses.items:
            self._queue.add(key)
        await self._controller.run()

    def _emit_error_events(self, ingress: Ingress, errors: list[str]) -> None:
        involved = _with_kind(ingress)
        self._events.event(involved, NORMAL, "Sync", "Scheduled for sync")
        if message := _other_ports_message(self._address):
            self._events.event(involved, NORMAL, "ServedAtOtherPorts", message)
        for error in errors:
            self._events.event(involved, WARNING, "Misconfigured", error)

    async def _reconcile(self, key: str, writes: Writes) -> None:
        ingress = self._ingresses.get(key)
        if ingress is None:
            return
        balancer = ingress.status and ingress.status.loadBalancer
        has_our_address = (balancer and balancer.ingress) == [self._address]
        is_served = key in self._served
        # The status that another controller has set on an Ingress of another class is kept.
        if is_served == has_our_address:
            return
        addresses = [msgspec.to_builtins(self._address)] if is_served else []
        patch = {"metadata": {"uid": ingress.metadata.uid}, "status": {"loadBalancer": {"ingress": addresses}}}
        await writes.patch(
            INGRESSES,
            ingress.metadata.name,
            patch,
            namespace=ingress.metadata.namespace,
            subresource="status",
        )


def _with_kind(ingress: Ingress) -> Ingress:
    """Objects in a list do not contain their kind."""
    return msgspec.structs.replace(ingress, apiVersion=INGRESSES.api_version, kind=INGRESSES.name)


def _other_ports_message(address: IngressLoadBalancerIngress) -> str:
    """Names the ports, unless they are those that `kubectl get ingress` shows for every Ingress."""
    match [status.port for status in address.ports or []]:
        case [http, https] if (http, https) != (80, 443):
            return f"The controller listens at http://{address.ip}:{http} and https://{address.ip}:{https}"
        case _:
            return ""


def _proxy_event(choice: ProxyChoice, key: str) -> tuple[str, str, str]:
    """Returns the type, reason and message. It tells nothing about Ingresses of other namespaces."""
    if choice.is_nginx:
        return NORMAL, "ServedByNginx", "nginx serves this Ingress"
    if key in choice.unsupported:
        cause = f"nginx does not support {choice.unsupported[key]}"
    elif choice.unsupported:
        cause = "nginx does not support another Ingress, whose events say why"
    else:
        cause = "nginx does not start; see the log of the ingress controller"
    type_ = NORMAL if choice.unsupported else WARNING
    return type_, "ServedByBuiltInProxy", f"The built-in proxy serves all Ingresses, because {cause}"
