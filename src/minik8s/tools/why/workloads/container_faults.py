"""The table of the causes for which a container does not start or was stopped, and of their remedies. Pure.

`containers` finds the facts. Only this module words them.
"""

from enum import Enum

import msgspec

from minik8s.tools.why.answers.causes import Wording
from minik8s.tools.why.answers.diagnosis import Diagnosis, Level, ShellCommand, quoted_first_line
from minik8s.tools.why.objects.previous_revision import UNDO_ADVICE
from minik8s.tools.why.programs.container_settings import ContainerContext, ContainerMount, ContainerSetting

_NOT_STARTED = "container {container.name} cannot be started"
_NO_PROGRAM = _NOT_STARTED + ": there is no program {program!r} in its image"
_NO_MEMORY = "container {container.name} was killed for lack of memory"
_OVER_LIMIT = _NO_MEMORY + ", with a limit of {limit}{restart_note}"
_MEASURE = "Let the program use less, or raise the limit to what `kubectl top pod` shows for a run without one."
_EXIT = "container {container.name} ended with exit code {exit_code}"
_RESTARTED = "{restart_note}, and the restartPolicy is Always{early_end_note}{printed_note}"
_STAY = "A container ends with its first process. Keep a server in the foreground, or use a Job for a task."


class ContainerFault(Enum):
    """Why a container does not run."""

    # It is not created, or not started.
    RUNS_AS_ROOT = Wording(
        "container {container.name} must not run as root: {message}", assumption="it works as the user 1000"
    )
    REFERENCE_EXISTS_AGAIN = Wording(
        "what container {container.name} lacked exists now", advice="The kubelet tries it again.", level=Level.UNKNOWN
    )
    BAD_CONFIGURATION = Wording(
        "container {container.name} cannot be created: {message}", advice="Change the container's configuration."
    )
    RUNTIME_ERROR = Wording(
        _NOT_STARTED + ": {message}",
        advice="The container runtime of the node {node} reports this. Its log may say more.",
    )
    NO_COMMAND = Wording(
        _NOT_STARTED + ": {message}; neither the container nor its image has a command",
        advice="Give the container a command. `minik8s image build` reads a Dockerfile only with --dockerfile.",
    )
    UNSPLIT_COMMAND = Wording(_NO_PROGRAM + ": the command is not split into words")
    NO_PROGRAM_IN_REVISION = Wording(_NO_PROGRAM, advice=UNDO_ADVICE)
    NO_PROGRAM = Wording(_NO_PROGRAM, assumption="the image's own command is right")
    NO_PROGRAM_WITHOUT_COMMAND = Wording(
        _NO_PROGRAM,
        advice="The container has no command, so the name comes from its args or from the image's own command. "
        "Correct it there, or add the program to the image.",
    )

    # It is stopped from outside.
    FAILED_HOOK = Wording(
        "the postStart hook of container {container.name} fails, so the kubelet stops the container{first_line}",
        assumption="the container works without the hook",
    )
    SANDBOX_RESTART = Wording(
        "container {container.name} was stopped at {finished_at} together with the pod's sandbox, "
        "which is what a restart of the cluster or of its node does",
        advice="This is no fault of the pod.",
        level=Level.PAST,
    )
    LOST = Wording(
        "the last run of container {container.name} is no longer on its node, so nobody knows how it has ended",
        advice="This happens after an eviction, a restore of the cluster, or a reset of the node's runtime.",
    )
    NO_MEMORY_LEFT = Wording(
        _NO_MEMORY + "{restart_note}", advice="It has no limit of its own. Check the memory of its pod and node."
    )
    OVER_LIMIT = Wording(_OVER_LIMIT, advice=_MEASURE)
    HEAP_OVER_LIMIT = Wording(
        _OVER_LIMIT + ". {heap_flag} in {setting.origin} allows a heap of at least that size",
        assumption="{raised_limit} are enough",
    )
    FILES_OVER_LIMIT = Wording(
        _OVER_LIMIT + ". The files in {mount.path} count too, because {mount.text} is in memory", advice=_MEASURE
    )

    # Its program ends. These are symptoms, which `program_failures` may explain.
    SIGNAL = Wording(_EXIT + " ({signal}){restart_note}")
    SIGNAL_AFTER_OUTPUT = Wording(_EXIT + " ({signal}){restart_note}, after it had printed: {last_words}")
    SILENT_ERROR = Wording(_EXIT + "{restart_note}")
    ERROR = Wording(_EXIT + ": {last_words}{restart_note}")
    COMPLETION = Wording(_EXIT + _RESTARTED, advice=_STAY)
    REPEATED_COMPLETION = Wording(
        "container {container.name} is started again and again: its program ends with exit code 0" + _RESTARTED,
        advice=_STAY,
    )


class ContainerFact(msgspec.Struct, frozen=True):
    """What is wrong with a container. A check sets the fields that the row of its fault refers to."""

    fault: ContainerFault
    container: ContainerContext
    fix: ShellCommand | None = None
    message: str = ""  # of the kubelet or the runtime
    program: str = ""
    finished_at: str | None = None
    restarts: int = 0
    exit_code: int | None = None
    signal: str = ""
    last_words: str = ""  # of its log
    early_end_reason: str = ""
    limit: str = ""  # of its memory
    raised_limit: str = ""
    heap_flag: str = ""
    setting: ContainerSetting | None = None
    mount: ContainerMount | None = None

    def diagnosis(self) -> Diagnosis:
        """Returns the answer for this fact."""
        return self.fault.value.word(
            self,
            self.fix,
            node=self.container.pod["spec"].get("nodeName"),
            first_line=quoted_first_line(self.message),
            restart_note=f" ({self.restarts} restarts)" if self.restarts else "",
            early_end_note=f"; {self.early_end_reason}" if self.early_end_reason else "",
            printed_note=f"; it printed: {self.last_words}" if self.last_words else "",
        )
