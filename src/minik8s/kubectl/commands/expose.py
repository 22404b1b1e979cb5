"""`kubectl expose`: creates a Service for the pods of a workload, Pod or Service."""

from typing import Any

from minik8s.kubectl.connection.command_line import Arguments, CommandSpec, Flag, Flags
from minik8s.kubectl.connection.errors import CommandError, ErrorCollector
from minik8s.kubectl.connection.session import CommandContext
from minik8s.kubectl.create.generator import make, metadata, pairs, whole_number
from minik8s.kubectl.mutations import SAVE_CONFIG, field_manager
from minik8s.kubectl.output.printers import DRY_RUN, OUTPUT
from minik8s.kubectl.resource_arguments import FILENAME, ResourceArgument, live

Document = dict[str, Any]
_EXPOSABLE = ("Pod", "Service", "Deployment", "ReplicaSet", "ReplicationController")


def run(kubectl: CommandContext, words: Arguments, flags: Flags) -> None:
    errors = ErrorCollector()
    # Here --selector is the selector of the new Service.
    for item in live(kubectl, words, flags.replaced(selector=""), errors):
        with errors.of_one():
            make(kubectl, _service(item, flags), flags, "exposed")
    errors.raise_collected()


def _service(item: ResourceArgument, flags: Flags) -> Document:
    if item.resource.kind not in _EXPOSABLE:
        group = f".{item.resource.group}" if item.resource.group else ""
        raise CommandError(f"cannot expose a {item.resource.kind}{group}")
    labels = pairs(flags.labels.split(","), "labels") if flags.labels else item.document["metadata"].get("labels")
    about = metadata(flags.name or item.name, **({"labels": labels} if labels else {}))
    selector = pairs(flags.selector.split(","), "selector") if flags.selector else _selector(item)
    spec: Document = {"ports": _ports(item, flags), "selector": selector}
    for key, value in (
        ("type", flags.type),
        ("clusterIP", flags.cluster_ip),
        ("externalIPs", [flags.external_ip] if flags.external_ip else None),
        ("loadBalancerIP", flags.load_balancer_ip),
        ("sessionAffinity", flags.session_affinity),
    ):
        if value:
            spec[key] = value
    return {"apiVersion": "v1", "kind": "Service", "metadata": about, "spec": spec, "status": {"loadBalancer": {}}}


def _selector(item: ResourceArgument) -> Document:
    if item.resource.kind == "Pod":
        labels = item.document["metadata"].get("labels")
        if not labels:
            reason = "the pod has no labels and cannot be exposed"
            raise CommandError(f"couldn't retrieve selectors via --selector flag or introspection: {reason}")
        return dict(labels)
    selector = item.document["spec"].get("selector") or {}
    if selector.get("matchExpressions"):
        raise CommandError('couldn\'t convert expressions - "%+v" to map-based selector format')
    return dict(selector.get("matchLabels") or selector)


def _ports(item: ResourceArgument, flags: Flags) -> list[Document]:
    spec = item.document["spec"]
    if item.resource.kind == "Service":
        port_list = [(each["port"], each.get("protocol", "TCP")) for each in spec.get("ports") or []]
    else:
        pod = spec if item.resource.kind == "Pod" else spec["template"]["spec"]
        port_list = [
            (each["containerPort"], each.get("protocol", "TCP"))
            for container in pod["containers"]
            for each in container.get("ports") or []
        ]
    protocols = dict(port_list)
    if flags.port:
        numbers = map(whole_number, flags.port.split(","))
        port_list = [(number, flags.protocol or protocols.get(number, "TCP")) for number in numbers]
    if not port_list:
        raise CommandError("couldn't find port via --port flag or introspection")
    target = flags.target_port
    ports: list[Document] = []
    for place, (number, protocol) in enumerate(port_list, 1):
        name = {"name": f"port-{place}"} if len(port_list) > 1 else {}
        aim = number if not target else int(target) if target.isdigit() else target
        ports.append(name | {"port": number, "protocol": flags.protocol or protocol, "targetPort": aim})
    return ports


COMMAND = CommandSpec(
    "expose (-f FILENAME | TYPE NAME) [--port=port] [--protocol=TCP|UDP|SCTP] [--target-port=port] [--name=name]",
    "",
    run,
    (
        *FILENAME,
        *OUTPUT,
        DRY_RUN,
        SAVE_CONFIG,
        field_manager("kubectl-expose"),
        Flag("name", help="The name for the newly created object."),
        Flag("port", help="The port that the service should serve on. Copied from what is exposed, if unspecified."),
        Flag("target-port", help="Name or number for the port on the container."),
        Flag("protocol", help="The network protocol of the Service.  [default: that of the exposed object, or TCP]"),
        Flag("type", help="ClusterIP, NodePort, LoadBalancer, or ExternalName."),
        Flag("selector", help="A label selector to use for this service."),
        Flag("labels", "l", help="Labels to apply to the service created by this call."),
        Flag("cluster-ip", help='Cluster IP to assign; "None" for a headless service.'),
        Flag("external-ip", help="Additional external IP address to accept for the service."),
        Flag("load-balancer-ip", help="IP to assign to the LoadBalancer."),
        Flag("session-affinity", help="None or ClientIP."),
    ),
)
