"""The goals of Services: their slices and their Endpoints name exactly their pods, with their state and their port."""

from tests.sim.cluster.objects import Document, Object, State, is_finished, is_ready
from tests.sim.cluster.world import World


def slices_are_true(world: World, state: State, service: Object) -> str | None:
    """As upstream, a Service that is being deleted gets no new slices."""
    if not service["spec.selector"]:
        return None
    slices = _slices(state, service)
    own = [part for part in slices if state.owner(part, part.controller) is service and not part.is_deleting]
    expected = {pod.uid for pod in _pods(state, service)}
    listed = []
    for part in own:
        for endpoint in part["endpoints"] or ():
            pod = state.get("Pod", endpoint["targetRef"]["name"], service.namespace)
            if endpoint["targetRef"]["uid"] not in expected or not _describes(endpoint, service, pod):
                return "has an endpoint that does not agree with its pod"
            if part["ports"][0]["port"] != service["spec.ports"][0]["targetPort"]:
                return "has a slice with a wrong port"
            listed += [pod.uid] if part["addressType"] == "IPv4" else []
    if service.is_deleting or len(own) < len(slices):
        return None
    return None if sorted(listed) == sorted(expected) else "lacks the endpoint of a pod, or has it twice"


def endpoints_are_true(world: World, state: State, service: Object) -> str | None:
    endpoints = state.get("Endpoints", service.name, service.namespace)
    if not service["spec.selector"] or (endpoints is None and service.is_deleting):
        return None
    if endpoints is None:
        return "has no Endpoints"
    expected = {pod["status.podIP"] for pod in _pods(state, service) if _is_offered(service, pod)}
    port = service["spec.ports"][0]["targetPort"]
    return None if _ready_addresses(endpoints) == {(address, port) for address in expected} else "has wrong Endpoints"


def endpoints_are_mirrored(world: World, state: State, endpoints: Object) -> str | None:
    service = state.get("Service", endpoints.name, endpoints.namespace)
    if service is None and endpoints.labels.get("endpoints.kubernetes.io/managed-by"):
        return "stays without its Service"
    slices = _slices(state, endpoints)
    if endpoints.labels or not all(state.owner(part, part.controller) and not part.is_deleting for part in slices):
        return None
    mirrored = set()
    for part in slices:
        mirrored.update((endpoint["addresses"][0], part["ports"][0]["port"]) for endpoint in part["endpoints"] or ())
    return None if mirrored == (_ready_addresses(endpoints) if service else set()) else "is not mirrored in slices"


def address_is_used(world: World, state: State, address: Object) -> str | None:
    is_used = any(address.name in (service["spec.clusterIPs"] or ()) for service in state.all("Service"))
    return None if is_used else "belongs to no Service"


def range_is_ready(world: World, state: State, service_range: Object) -> str | None:
    is_protected = "networking.k8s.io/service-cidr-finalizer" in service_range.finalizers
    is_done = is_protected and service_range.condition("Ready") == "True"
    return None if is_done or "servicecidr" not in world.theme.controllers else "is not protected and ready"


def _slices(state: State, service: Object) -> list[Object]:
    return [part for part in state.all("EndpointSlice") if part.matches({"kubernetes.io/service-name": service.name})]


def _pods(state: State, service: Object) -> list[Object]:
    selected = [pod for pod in state.all("Pod") if pod.matches(service["spec.selector"])]
    return [pod for pod in selected if pod["status.podIP"] and not is_finished(pod)]


def _is_offered(service: Object, pod: Object) -> bool:
    return bool(service["spec.publishNotReadyAddresses"]) or is_ready(pod)


def _describes(endpoint: Document, service: Object, pod: Object) -> bool:
    conditions = {
        "ready": _is_offered(service, pod),
        "serving": pod.condition("Ready") == "True",
        "terminating": pod.is_deleting,
    }
    return endpoint["conditions"] == conditions and {"ip": endpoint["addresses"][0]} in pod["status.podIPs"]


def _ready_addresses(endpoints: Object) -> set[tuple[str, int]]:
    addresses = set()
    for subset in endpoints["subsets"] or ():
        addresses.update((address["ip"], subset["ports"][0]["port"]) for address in subset.get("addresses", ()))
    return addresses
