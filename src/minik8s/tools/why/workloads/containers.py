"""Finds out why a container of a pod does not start, restarts repeatedly, or is not ready. Pure.

The checks return facts, which `container_faults` words.
"""

import re
import shlex
from functools import partial

from msgspec.structs import replace

from minik8s.api.documents import Document, last_seen, status_of
from minik8s.api.refused_containers import refusal_in
from minik8s.api.syntax.quantity import parse
from minik8s.api.unobserved_exits import HOST_RESTARTED
from minik8s.control.scheduler.pod_info import MEMORY
from minik8s.tools.why.answers.diagnosis import Diagnosis, Level, gravest
from minik8s.tools.why.answers.start_times import while_recurring, while_starting
from minik8s.tools.why.logs.log_entries import LogSeverity
from minik8s.tools.why.objects.cluster_objects import ClusterObjects, condition_or_empty, container_statuses
from minik8s.tools.why.objects.event_log import event_messages, events_of
from minik8s.tools.why.objects.observations import listeners_of
from minik8s.tools.why.objects.output_redaction import without_secrets
from minik8s.tools.why.objects.pod_template import resources_of
from minik8s.tools.why.objects.previous_revision import UNDO_ADVICE, rollout_undo_command
from minik8s.tools.why.objects.spec_edits import REMOVE, FieldEdit
from minik8s.tools.why.programs.container_settings import ContainerContext
from minik8s.tools.why.programs.environment_variables import diagnose_unexpanded_variables
from minik8s.tools.why.programs.mounted_paths import diagnose_paths
from minik8s.tools.why.programs.program_failures import diagnose_program, explained_symptom
from minik8s.tools.why.programs.program_starts import diagnose_architecture, diagnose_command_words, early_end_reason
from minik8s.tools.why.references import images
from minik8s.tools.why.references.missing_references import diagnose_references, references_of
from minik8s.tools.why.scheduling.node_remedies import format_amount
from minik8s.tools.why.workloads.container_faults import ContainerFact, ContainerFault
from minik8s.tools.why.workloads.probes import diagnose_probes
from minik8s.tools.why.workloads.running_containers import diagnose_running_init_container

_AFTER_REFUSAL = "Change the machine as the message says. Then `minik8s down` and `minik8s up` restart the cluster."
_NOT_STARTED = (
    "CreateContainerError",
    "RunContainerError",
    "StartError",
    "ContainerCannotRun",
    "ImageVolumeMountFailed",
)
_LOST = "ContainerStatusUnknown"  # The message and the exit code of such a termination are the kubelet's.
_SIGNALS = {137: "SIGKILL", 139: "SIGSEGV", 143: "SIGTERM"}  # by exit code
_KILLED = (137, 143)
_STOPPED = (0, *_KILLED, 255)  # the exit codes that a container can have after it was stopped from outside
_NO_PROGRAM = re.compile(r"no such file|not found|cannot find", re.IGNORECASE)
_NAMED_PROGRAM = re.compile(r'exec: "(?P<program>[^"]+)": (executable file not found|stat .*: no such file)')
_JAVA_HEAP = re.compile(r"-Xmx(?P<number>\d{1,9})(?P<unit>[mMgG])")  # -Xmx512m


def diagnose_containers(pod: Document, objects: ClusterObjects) -> Diagnosis | None:
    """Returns what is wrong with the first container that has a problem; None if none has one."""
    waiting_first = sorted(container_statuses(pod), key=lambda status: not status["state"].get("waiting"))
    return gravest(_diagnose_container(pod, status, objects) for status in waiting_first)


def is_being_created(status: Document) -> bool:
    """Whether a container waits for something that its pod needs, such as a volume."""
    return (status["state"].get("waiting") or {}).get("reason") in ("ContainerCreating", "PodInitializing")


def _diagnose_container(pod: Document, status: Document, objects: ClusterObjects) -> Diagnosis | None:
    container = ContainerContext(pod, status["name"], objects)
    if not_started := _diagnose_waiting(container, status):
        return not_started
    running = status["state"].get("running")
    termination = _last_termination(container, status)
    was_stopped = _has_ended_with_sandbox(container, termination)
    is_replaced = bool(running) and termination.get("reason") == _LOST
    has_crashed = bool(termination) and not (was_stopped or is_replaced)

    if running and not status.get("ready"):
        since = running.get("startedAt") or ""
        if hook_failures := container.event_messages("FailedPostStartHook", since=since):
            return _failed_hook(container, hook_failures[0]).diagnosis()
        # The probes of a program that ends again and again fail while it starts, which says nothing.
        is_starting_again = has_crashed and listeners_of(pod, objects) == []
        if not is_starting_again and (unready := diagnose_probes(container, "Startup", "Readiness", since=since)):
            return unready if has_crashed else while_starting(unready, since, container.spec)
    if has_crashed:
        crash = _diagnose_termination(container, status, termination)
        is_past = status.get("ready") or is_being_created(status)
        return while_recurring(crash, status) if is_past else crash
    if running and container.field == "initContainers" and container.spec.get("restartPolicy") != "Always":
        return diagnose_running_init_container(pod, status, objects)
    if was_stopped:
        finished_at = termination.get("finishedAt")
        return ContainerFact(ContainerFault.SANDBOX_RESTART, container, finished_at=finished_at).diagnosis()
    return ContainerFact(ContainerFault.LOST, container).diagnosis().with_level(Level.PAST) if is_replaced else None


def _diagnose_waiting(container: ContainerContext, status: Document) -> Diagnosis | None:
    """Returns why the kubelet cannot start a container; None if it reports no such error."""
    pod = container.pod
    objects = container.objects
    waiting = status["state"].get("waiting") or {}
    reason = waiting.get("reason") or ""
    message = waiting.get("message") or ""
    if cause := refusal_in(message):
        return Diagnosis(f"container {container.name} is refused: {cause}", advice=_AFTER_REFUSAL)
    if reason in images.ERRORS:
        use = images.failed_use(pod, container.name, message, objects)
        pull_errors = [error for error in container.event_messages("Failed") if "pull" in error and ":" in error]
        if "Back-off" in message and pull_errors and not use.volume:  # The events of a volume are the pod's.
            message = pull_errors[0]
        diagnosis = images.diagnose_image(use, reason, message, objects)
        return diagnosis.with_origin(("images", "", use.image)).with_named("image")
    if reason == "CreateContainerConfigError":
        return diagnose_references(pod, objects) or _configuration_error(container, message).diagnosis()
    if reason in _NOT_STARTED:
        return _diagnose_start_failure(container.with_log([message]), message)
    if reason == "PostStartHookError":
        return _failed_hook(container, without_secrets(message, pod, objects)).diagnosis()
    return None


def _configuration_error(container: ContainerContext, message: str) -> ContainerFact:
    if "runAsNonRoot" in message:
        fix = container.change_command(FieldEdit(("securityContext", "runAsUser"), 1000))
        return ContainerFact(ContainerFault.RUNS_AS_ROOT, container, fix, message)
    if re.search("not found|couldn't find key", message) and _are_references_readable(container):
        return ContainerFact(ContainerFault.REFERENCE_EXISTS_AGAIN, container)
    return ContainerFact(ContainerFault.BAD_CONFIGURATION, container, message=message)


def _are_references_readable(container: ContainerContext) -> bool:
    """Whether the user may read all ConfigMaps and Secrets that the pod of a container needs."""
    return all(
        container.objects.get(reference.resource, reference.name, container.namespace)
        for reference in references_of(container.pod["spec"])
    )


def _diagnose_start_failure(container: ContainerContext, message: str) -> Diagnosis:
    """The runtime could not start the container. Only a message that names the program points to its command."""
    program = next(iter(container.spec.get("command") or ()), "")
    if program.startswith("-"):
        cause = diagnose_command_words(container)
    else:
        cause = diagnose_paths(container) or diagnose_unexpanded_variables(container)
    cause = cause or diagnose_architecture(container)
    names_program = program and re.search(rf"[\s\"']{re.escape(program)}[\\\"':]", f" {message}:")
    if names_program and _NO_PROGRAM.search(message) and not cause:
        return _missing_program(container).diagnosis().with_named("command")
    if not program and not cause and (missing := _NAMED_PROGRAM.search(message)):
        fact = ContainerFact(ContainerFault.NO_PROGRAM_WITHOUT_COMMAND, container, program=missing["program"])
        return fact.diagnosis()
    fault = ContainerFault.NO_COMMAND if "no command specified" in message else ContainerFault.RUNTIME_ERROR
    symptom = ContainerFact(fault, container, message=message).diagnosis()
    return explained_symptom(symptom, cause)


def _missing_program(container: ContainerContext) -> ContainerFact:
    """Returns the remedy for a command whose program does not exist."""
    if words := _split_command(container):
        fault = ContainerFault.UNSPLIT_COMMAND
        fix = container.change_command(FieldEdit(("command",), words))
    elif fix := rollout_undo_command(container.template, container.objects, pod=container.pod):
        fault = ContainerFault.NO_PROGRAM_IN_REVISION
    else:
        fault = ContainerFault.NO_PROGRAM
        fix = container.change_command(FieldEdit(("command",), action=REMOVE))
    return ContainerFact(fault, container, fix, program=container.spec["command"][0])


def _split_command(container: ContainerContext) -> list[str]:
    """Returns the command of a container in words if its first word contains several; [] otherwise."""
    program, *arguments = container.spec.get("command") or [""]
    if " " not in program or "'" in program or '"' in program:
        return []
    return [*shlex.split(program), *arguments]


def _failed_hook(container: ContainerContext, message: str) -> ContainerFact:
    fix = container.change_command(FieldEdit(("lifecycle", "postStart"), action=REMOVE))
    return ContainerFact(ContainerFault.FAILED_HOOK, container, fix, message)


def _last_termination(container: ContainerContext, status: Document) -> Document:
    """Returns how a container ended that has failed, or that should have kept running; {} for others."""
    termination = status["state"].get("terminated") or (status.get("lastState") or {}).get("terminated") or {}
    policy = container.spec.get("restartPolicy")
    if not policy and container.field == "containers":
        policy = container.pod["spec"].get("restartPolicy", "Always")
    return termination if termination.get("exitCode") or policy == "Always" else {}


def _has_ended_with_sandbox(container: ContainerContext, termination: Document) -> bool:
    """A container that has ended together with its pod's sandbox was stopped from outside, whatever its log says."""
    started_at = termination.get("startedAt")
    if not started_at or status_of(container.pod).get("phase") == "Failed":  # A failed pod does not get over it.
        return False
    if termination.get("message") == HOST_RESTARTED:
        return True
    finished_at = termination.get("finishedAt") or ""
    events = events_of(container.pod, container.objects)
    restarts = [last_seen(event) for event in events if event.get("reason") == "SandboxChanged"]
    if any(time > started_at and time >= finished_at for time in restarts):
        return True

    # Events expire. The first sandbox can be reported late, so its time only counts for a container that was stopped.
    sandbox = condition_or_empty(container.pod, "PodReadyToStartContainers")
    if sandbox.get("status") != "True" or termination.get("exitCode") not in _STOPPED:
        return False
    return bool(started_at < finished_at < (sandbox.get("lastTransitionTime") or ""))


def _diagnose_termination(container: ContainerContext, status: Document, termination: Document) -> Diagnosis:
    message = termination.get("message") or ""
    if termination.get("reason") == "OOMKilled":
        return _out_of_memory(container, restarts=status.get("restartCount") or 0).diagnosis().with_named("limits")
    if termination.get("reason") in _NOT_STARTED:
        return _diagnose_start_failure(container.with_log([message]), message)
    if killed := _diagnose_kubelet_kill(container, termination):
        return killed
    if termination.get("reason") == _LOST:
        return ContainerFact(ContainerFault.LOST, container).diagnosis()
    log = container.objects.container_log(container.pod, container.name) or message.strip().splitlines()
    crash = _diagnose_exit(container.with_log(log), status, termination)
    has_worked_before = rollout_undo_command(container.template, container.objects, pod=container.pod)
    return crash.with_named(container.field) if has_worked_before and not crash.origin else crash


def _out_of_memory(container: ContainerContext, *, restarts: int) -> ContainerFact:
    """Returns the limit of a container that was killed for lack of memory, and a setting that lets it use more."""
    limit = resources_of(container.spec, "limits").get(MEMORY)
    if not limit:
        return ContainerFact(ContainerFault.NO_MEMORY_LEFT, container, restarts=restarts)
    fact = partial(ContainerFact, container=container, restarts=restarts, limit=limit)
    for setting in (*container.words, *container.variables.values()):
        heap = None if setting.is_secret else _JAVA_HEAP.search(setting.text)
        if heap and (heap_bytes := int(parse(f"{heap['number']}{heap['unit'].upper()}i"))) >= parse(limit):
            raised = format_amount(MEMORY, 2 * heap_bytes)  # Only such a setting shows how much a program needs.
            fix = container.change_command(FieldEdit(("resources", "limits", MEMORY), raised))
            return fact(
                ContainerFault.HEAP_OVER_LIMIT, fix=fix, raised_limit=raised, heap_flag=heap[0], setting=setting
            )
    for mount in container.mounts:
        if (mount.volume.get("emptyDir") or {}).get("medium") == "Memory":
            return fact(ContainerFault.FILES_OVER_LIMIT, mount=mount)
    return fact(ContainerFault.OVER_LIMIT)


def _diagnose_kubelet_kill(container: ContainerContext, termination: Document) -> Diagnosis | None:
    """Returns why the kubelet has stopped a container; None if it ended by itself."""
    # Kubelets drop events that repeat often, so older ones count if a signal has ended the container.
    since = "" if termination.get("exitCode") in _KILLED else termination.get("startedAt") or ""
    if hook_failures := container.event_messages("FailedPostStartHook", since=since):
        return _failed_hook(container, hook_failures[0]).diagnosis()
    for message in event_messages(container.pod, container.objects, "Killing", since=since):
        if match := re.search(rf"ontainer {re.escape(container.name)} failed (liveness|startup) probe", message):
            return diagnose_probes(container, match[1].capitalize(), has_ended=True)
    return None


def _diagnose_exit(container: ContainerContext, status: Document, termination: Document) -> Diagnosis:
    """Returns the answer for a program that has ended by itself: how it ended, its cause, and a way back."""
    fact = _program_exit(container, status, termination.get("exitCode"))
    cause = _cause_of_exit(fact)
    symptom = fact.diagnosis()
    has_newer_run = bool(fact.restarts) and not status["state"].get("terminated")
    advice = symptom.advice or container.log_advice(is_previous=has_newer_run)
    if status.get("ready"):
        advice = f"This was at {termination.get('finishedAt')}. {advice}"
        return explained_symptom(Diagnosis(symptom.cause, advice=advice), cause)

    undo = partial(rollout_undo_command, container.template, container.objects, pod=container.pod)
    to_ready_revision = undo(is_ready=True)
    if cause and not cause.is_hint:
        if to_ready_revision and not cause.fix:
            cause = replace(cause, fix=to_ready_revision, assumption="you want the previous revision back")
        return cause.with_symptom(symptom.cause, advice)
    why = symptom.cause
    if to_ready_revision:
        return explained_symptom(Diagnosis(why, to_ready_revision, UNDO_ADVICE), cause)
    fix = undo(is_ready=False)
    assumption = "the previous revision worked" if fix else ""
    return explained_symptom(Diagnosis(why, fix, advice, assumption=assumption), cause)


def _program_exit(container: ContainerContext, status: Document, exit_code: int | None) -> ContainerFact:
    """Returns how a program has ended: by a signal, with an error, or although it should keep running."""
    restarts = status.get("restartCount") or 0
    last_words = container.last_words()
    fact = partial(ContainerFact, container=container, exit_code=exit_code, restarts=restarts, last_words=last_words)
    if exit_code and exit_code in _SIGNALS:
        fault = ContainerFault.SIGNAL_AFTER_OUTPUT if last_words else ContainerFault.SIGNAL
        return fact(fault, signal=_SIGNALS[exit_code])
    if exit_code or any(entry.severity == LogSeverity.ERROR for entry in container.errors.clues):
        return fact(ContainerFault.ERROR if last_words else ContainerFault.SILENT_ERROR)
    is_repeated = restarts > 1 or not status.get("ready")
    fault = ContainerFault.REPEATED_COMPLETION if is_repeated else ContainerFault.COMPLETION
    return fact(fault, early_end_reason=early_end_reason(container))


def _cause_of_exit(fact: ContainerFact) -> Diagnosis | None:
    container = fact.container
    if fact.signal:
        return None  # The program had no time to say why.
    if fact.fault in (ContainerFault.ERROR, ContainerFault.SILENT_ERROR):
        return diagnose_program(container)
    if not container.failures:
        return diagnose_command_words(container)
    cause = diagnose_program(container)
    return cause.as_hint() if cause else None
