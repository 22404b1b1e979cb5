"""`kubectl debug`: a debugging container in a running pod, in a copy of a pod, or on a node."""

import secrets
from typing import NamedTuple

from minik8s.api.documents import Document
from minik8s.client.blocking.errors import CommandError
from minik8s.client.blocking.rest import STRATEGIC_PATCH
from minik8s.kubectl import debug_pods
from minik8s.kubectl.command_context import CommandContext
from minik8s.kubectl.command_line import CommandSpec, FlagDefinition, FlagValues, PositionalArguments
from minik8s.kubectl.commands.exec import STREAMING
from minik8s.kubectl.create.generator import parse_key_value_pairs
from minik8s.kubectl.resource_arguments import ResourceArgument, parse_arguments
from minik8s.kubectl.wait_for_object import Deadline, watch_object_states
lazy from minik8s.kubectl.container_attach import attach_or_print_log, print_log

_ALPHABET = "bcdfghjklmnpqrstvwxz2456789"  # as for generateName, so that names contain no words
_STATUS_FIELDS = ("ephemeralContainerStatuses", "containerStatuses")


class _DebugTarget(NamedTuple):
    """The container to which the user can attach."""

    pod: ResourceArgument
    container_name: str  # "" for a copy in which only images are changed


def run(kubectl: CommandContext, words: PositionalArguments, flags: FlagValues) -> None:
    if not words or (words.dash is None and len(words) > 1):
        raise CommandError("NAME or TYPE/NAME is required for debug")
    word = words[0]
    command = words[1:]
    _check_flags(flags, command)
    [(resource, name)] = parse_arguments(kubectl, [word if "/" in word else f"pods/{word}"])
    if resource.full_name == "nodes":
        target = _create_node_debug_pod(kubectl, name, flags, command)
    elif resource.full_name == "pods":
        start_debugging = _create_pod_copy if flags.copy_to else _add_ephemeral_container
        target = start_debugging(kubectl, ResourceArgument(resource, kubectl.namespace, name), flags, command)
    else:
        raise CommandError(f"{resource.kind} not supported by debug")

    if not target.container_name or not (flags.attach or flags.stdin):
        return

    pod = _wait_for_container(kubectl, target.pod, target.container_name, flags.pod_running_timeout)
    if "terminated" in _container_state(pod, target.container_name):
        print_log(kubectl, target.pod, target.container_name)
    else:
        attach_or_print_log(kubectl, target.pod, pod, target.container_name, flags)


def _check_flags(flags: FlagValues, command: list[str]) -> None:
    """Raises CommandError for flags that exclude each other."""
    if not flags.copy_to:
        for name in ("replace", "same-node", "set-image"):
            if name in flags.given:
                raise CommandError(f"--{name} may only be used with --copy-to.")
        if not flags.image:
            raise CommandError("you must specify --image when not using --copy-to.")
    elif not (flags.image or flags.set_image or command):
        raise CommandError("you must specify --image, --set-image or command arguments.")
    elif command and not (flags.container or flags.image):
        raise CommandError("you must specify an existing container or a new image when specifying args.")
    elif flags.target:
        raise CommandError("--target is incompatible with --copy-to. Use --share-processes instead.")


def _add_ephemeral_container(
    kubectl: CommandContext, item: ResourceArgument, flags: FlagValues, command: list[str]
) -> _DebugTarget:
    """Adds an ephemeral container to the pod."""
    container = _debug_container_spec(_debug_container_name(flags), flags, command)
    container = debug_pods.with_security_profile(container, flags.profile)
    if flags.target:
        container["targetContainerName"] = flags.target
    change = {"spec": {"ephemeralContainers": [container]}}
    kubectl.rest.request_document("PATCH", item.url_path("ephemeralcontainers"), change, content_type=STRATEGIC_PATCH)
    return _DebugTarget(item, container["name"])


def _create_pod_copy(
    kubectl: CommandContext, item: ResourceArgument, flags: FlagValues, command: list[str]
) -> _DebugTarget:
    """Creates a copy of the pod, with a debugging container unless only images are changed."""
    pod = kubectl.rest.get(item.url_path())
    needs_container = flags.image or flags.container or command
    container = _debug_container_spec(_debug_container_name(flags), flags, command) if needs_container else None
    keeps = {
        "labels": flags.keep_labels,
        "annotations": flags.keep_annotations,
        "initContainers": flags.keep_init_containers,
        "livenessProbe": flags.keep_liveness,
        "readinessProbe": flags.keep_readiness,
        "startupProbe": flags.keep_startup,
    }
    copy = debug_pods.debug_pod_copy(
        pod,
        flags.copy_to,
        container,
        images=debug_pods.parse_set_image(flags.set_image),
        keeps=keeps,
        profile=flags.profile,
        stays=flags.same_node,
        shares=flags.share_processes if "share-processes" in flags.given else None,
    )
    kubectl.rest.request_document("POST", item.resource.url_path(item.namespace), copy)
    if flags.replace:
        kubectl.rest.request_document("DELETE", item.url_path(), {"gracePeriodSeconds": 0})
    copy_argument = ResourceArgument(item.resource, item.namespace, flags.copy_to)
    return _DebugTarget(copy_argument, container["name"] if container else "")


def _create_node_debug_pod(kubectl: CommandContext, node: str, flags: FlagValues, command: list[str]) -> _DebugTarget:
    """Creates a pod in the node's namespaces, with the node's file system at /host."""
    kubectl.rest.get(f"/api/v1/nodes/{node}")
    container_name = flags.container or "debugger"
    name = f"node-debugger-{node}-{_random_suffix()}"
    if not flags.quiet:
        print(f"Creating debugging pod {name} with container {container_name} on node {node}.", flush=True)
    item = ResourceArgument(kubectl.discovery.find_resource("pods"), kubectl.namespace, name)
    pod = debug_pods.node_debug_pod(node, name, _debug_container_spec(container_name, flags, command), flags.profile)
    kubectl.rest.request_document("POST", item.resource.url_path(item.namespace), pod)
    return _DebugTarget(item, container_name)


def _debug_container_name(flags: FlagValues) -> str:
    if flags.container:
        return str(flags.container)
    name = f"debugger-{_random_suffix()}"
    if not flags.quiet:
        print(f"Defaulting debug container name to {name}.", flush=True)
    return name


def _random_suffix() -> str:
    return "".join(secrets.choice(_ALPHABET) for _ in range(5))


def _debug_container_spec(name: str, flags: FlagValues, command: list[str]) -> Document:
    container: Document = {"name": name, "terminationMessagePolicy": "File"}
    if flags.image:
        container["image"] = flags.image
    if flags.image_pull_policy:
        container["imagePullPolicy"] = flags.image_pull_policy
    if flags.stdin:
        container["stdin"] = True
    if flags.tty:
        container["tty"] = True
    if flags.env:
        variables = parse_key_value_pairs(flags.env, "env")
        container["env"] = [{"name": key, "value": value} for key, value in variables.items()]
    if command:
        container["args" if flags.arguments_only else "command"] = command
    return container


def _wait_for_container(kubectl: CommandContext, item: ResourceArgument, name: str, timeout_s: float) -> Document:
    """Waits until the container is running or has ended, and returns the pod. Raises CommandError."""
    for pod in watch_object_states(kubectl, item, Deadline(timeout_s)):
        if pod is None:
            raise CommandError(f'pods "{item.name}" not found')
        if _container_state(pod, name).keys() & {"running", "terminated"}:
            return pod
    raise AssertionError("states end only by raising")


def _container_state(pod: Document, name: str) -> Document:
    for field in _STATUS_FIELDS:
        for status in pod.get("status", {}).get(field) or []:
            if status["name"] == name:
                return status.get("state") or {}
    return {}


COMMAND = CommandSpec(
    "debug (POD | TYPE/NAME) [ -- COMMAND [args...] ]",
    "",
    run,
    (
        *STREAMING,
        FlagDefinition("image", help="Image that has your debugging tools."),
        FlagDefinition("image-pull-policy", help="Always, IfNotPresent or Never.  [default: chosen by the cluster]"),
        FlagDefinition(
            "arguments-only",
            kind="bool",
            help="Use the words after -- as arguments of the container's command, not as the command.",
        ),
        FlagDefinition("attach", kind="bool", help="Attach to the container. Implied by -i."),
        FlagDefinition("env", kind="array", help="NAME=VALUE for the container's environment."),
        FlagDefinition(
            "profile", default="legacy", help=f"Security profile of the container: {', '.join(debug_pods.PROFILES)}."
        ),
        FlagDefinition("target", help="Share the process namespace of this container, if the runtime supports it."),
        FlagDefinition("copy-to", help="Leave the pod alone, and debug a copy that gets this name."),
        FlagDefinition("replace", kind="bool", help="With --copy-to: let only the copy remain."),
        FlagDefinition("same-node", kind="bool", help="With --copy-to: schedule the copy to the same node."),
        FlagDefinition("set-image", kind="list", help="With --copy-to: CONTAINER=IMAGE[,…]; * is every container."),
        FlagDefinition(
            "share-processes",
            kind="bool",
            default=True,
            help="With --copy-to: containers of the copy share a process namespace.",
        ),
        FlagDefinition(
            "keep-labels", kind="bool", help="With --copy-to: keep the labels, so that Services select the copy."
        ),
        FlagDefinition("keep-annotations", kind="bool", help="With --copy-to: keep the annotations."),
        FlagDefinition("keep-liveness", kind="bool", help="With --copy-to: keep the liveness probes."),
        FlagDefinition("keep-readiness", kind="bool", help="With --copy-to: keep the readiness probes."),
        FlagDefinition("keep-startup", kind="bool", help="With --copy-to: keep the startup probes."),
        FlagDefinition(
            "keep-init-containers", kind="bool", default=True, help="With --copy-to: keep the init containers."
        ),
    ),
    examples=(
        "kubectl debug web-0 -it --image=busybox -- sh\n"
        "kubectl debug web-0 --copy-to=try --set-image='*=busybox'\n"
        "kubectl debug node/node-0 -it --image=busybox"
    ),
)
