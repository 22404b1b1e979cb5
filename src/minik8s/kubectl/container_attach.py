"""Attaches to the first process of a container, for `kubectl attach`, `run -it` and `debug -it`."""

import sys

from minik8s.api.documents import FINAL_PHASES, Document, status_of
from minik8s.client.blocking.errors import CommandError
from minik8s.kubectl import remote_command
from minik8s.kubectl.command_context import CommandContext
from minik8s.kubectl.command_line import FlagValues
from minik8s.kubectl.create.generator import create_or_print
from minik8s.kubectl.delete_flags import delete_options
from minik8s.kubectl.resource_arguments import ResourceArgument, resource_argument_from_manifest
from minik8s.kubectl.wait_for_object import Deadline, wait_until_deleted, watch_object_states
lazy from minik8s.kubectl.write_requests import create


def attach(kubectl: CommandContext, pod: Document, container: str, flags: FlagValues) -> None:
    """Connects standard streams to the container, until the container or the input ends."""
    if not flags.quiet:
        print("If you don't see a command prompt, try pressing enter.", file=sys.stderr)
    containers = [*pod["spec"]["containers"], *(pod["spec"].get("ephemeralContainers") or [])]
    spec: Document = next((candidate for candidate in containers if candidate["name"] == container), {})
    wants_terminal = flags.tty and spec.get("tty", False)
    if flags.tty and not wants_terminal:
        print(f"error: Unable to use a TTY - container {container} did not allocate one", file=sys.stderr)
    stdio = remote_command.StdioFileDescriptors(
        stdin=0 if flags.stdin else None, is_terminal=wants_terminal and remote_command.uses_terminal(flags)
    )
    metadata = pod["metadata"]
    path = f"/api/v1/namespaces/{metadata['namespace']}/pods/{metadata['name']}/attach"
    result = remote_command.run(kubectl.rest, path, stdio, container=container)
    remote_command.exit_code(result)  # It raises CommandError if the attach has failed.


def attach_or_print_log(
    kubectl: CommandContext, item: ResourceArgument, pod: Document, container: str, flags: FlagValues
) -> None:
    """Attaches to a container that has just started. If it has ended meanwhile, prints its log."""
    try:
        attach(kubectl, pod, container, flags)
    except CommandError as failure:
        problem = f"couldn't attach to pod/{item.name}, falling back to streaming logs: {failure}"
        print(f"warning: {problem}", file=sys.stderr)
        print_log(kubectl, item, container)


def print_log(kubectl: CommandContext, item: ResourceArgument, container: str) -> None:
    """Prints what a container has written so far. Raises CommandError."""
    remote_command.write_all(1, kubectl.rest.request_bytes("GET", item.url_path("log"), container=container))


def run_attached(kubectl: CommandContext, document: Document, flags: FlagValues) -> int:
    """Creates a pod and attaches to it. With --rm, the pod is deleted at the end.

    Returns the exit code of the container if the pod does not restart it.
    """
    is_quiet = flags.quiet
    item = _create_pod(kubectl, document, flags, is_quiet=is_quiet)
    try:
        pod = _wait_for_phase(kubectl, item, ("Running", *FINAL_PHASES), flags.pod_running_timeout)
        _print_pod_output(kubectl, item, pod, flags)
        if flags.restart == "Always" or flags.leave_stdin_open:
            return 0
        finished_pod = _wait_for_phase(kubectl, item, FINAL_PHASES, timeout_s=0)  # As in kubectl, 0 means a week.
        return _pod_exit_code(finished_pod, is_quiet=is_quiet)
    finally:
        if flags.rm:
            uid = item.document["metadata"]["uid"]
            kubectl.rest.request_document("DELETE", item.url_path(), delete_options(flags))
            if not is_quiet:
                print(f'pod "{item.name}" deleted')
            wait_until_deleted(kubectl, item, uid, Deadline(flags.timeout))


def _print_pod_output(kubectl: CommandContext, item: ResourceArgument, pod: Document, flags: FlagValues) -> None:
    """Prints the complete output of a pod. Output from before the attach is read from the log."""
    container = pod["spec"]["containers"][0]["name"]
    if pod["status"]["phase"] != "Running":
        print_log(kubectl, item, container)
        return
    try:
        print_log(kubectl, item, container)
    except CommandError as failure:
        print(f"warning: couldn't fetch pre-attach logs: {failure}", file=sys.stderr)
    attach_or_print_log(kubectl, item, pod, container, flags)


def _create_pod(kubectl: CommandContext, document: Document, flags: FlagValues, *, is_quiet: bool) -> ResourceArgument:
    if not flags.rm and not is_quiet:
        return create_or_print(kubectl, document, flags)
    item = resource_argument_from_manifest(kubectl, document)
    create(kubectl, item, flags)
    return item


def _wait_for_phase(
    kubectl: CommandContext, item: ResourceArgument, phases: tuple[str, ...], timeout_s: float
) -> Document:
    """Waits until the pod is in one of `phases`, and returns it. Raises CommandError."""
    for state in watch_object_states(kubectl, item, Deadline(timeout_s)):
        if state is None:
            raise CommandError(f'pods "{item.name}" not found')
        if status_of(state).get("phase") in phases:
            return state
    raise AssertionError("states end only by raising")


def _pod_exit_code(pod: Document, *, is_quiet: bool) -> int:
    statuses = pod["status"].get("containerStatuses") or [{}]
    ended = (statuses[0].get("state") or {}).get("terminated") or {}
    code: int = ended.get("exitCode", 0)
    if code and not is_quiet:
        metadata = pod["metadata"]
        print(
            f"pod {metadata['namespace']}/{metadata['name']} terminated ({ended.get('reason', 'Error')})",
            file=sys.stderr,
        )
    return code
