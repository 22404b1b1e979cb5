"""Checks how a container starts its program: the words of its command, and the ports that it opens. Pure."""

import posixpath
import re
import shlex

from minik8s.api.documents import labels_of
from minik8s.tools.why.answers.diagnosis import Diagnosis, ShellCommand, hint_diagnosis
from minik8s.tools.why.objects.observations import listeners_of, open_address
from minik8s.tools.why.objects.spec_edits import REMOVE, FieldEdit
from minik8s.tools.why.programs.container_settings import ContainerContext, ContainerSetting
from minik8s.tools.why.references.images import node_of_pod

SHELLS = ("sh", "bash", "ash", "dash", "zsh")
_OPERATORS = ("&&", "||", "|", ">", ">>", "<", "&", "2>&1")
_PRIVILEGED_PORTS_END = 1024
SCRIPT_FLAG = re.compile(r"-\w*c\w*")  # -c, or -ec
_SCRIPT_ARGUMENT = re.compile(r"\$[{]?[0-9@*]")  # $1, or $@
_FLAG_WITH_VALUE = re.compile(r"--?[\w.-]+ +\S.*")  # --port 80
_UNKNOWN_FLAG = r"(unknown|unrecognized|invalid|illegal|bad) (\w+ )?(flag|option|arg)"
_DENIED_PORT = r"^(?!.*[ '\"]/\w)(?=.*(permission denied|EACCES))(.*(bind|listen|sock)|.*Errno 13.*denied$)"
"""Such as `bind: permission denied`. An error with a path is about a file."""
_DENIED_OWNER = r"(ch(own|grp|mod)|ownership|permissions of|set\w*[ug]id|groups|switching to).*not permitted"
_SHARED_PORTS_ADVICE = "Let them listen on different ports, or put them into different pods."


def diagnose_command_words(container: ContainerContext) -> Diagnosis | None:
    """Returns the answer if the command of a failing container is split into words in another way than it was meant."""
    words = [word.text for word in container.words]
    command = container.spec.get("command") or []
    if command and posixpath.basename(command[0]) in SHELLS:
        return _diagnose_shell_arguments(words, container)
    if command and any(word in _OPERATORS for word in words):
        return _diagnose_operators(words, container)

    for word in container.words:
        is_in_error = " " in word.text and "\n" not in word.text and container.reports(re.escape(word.text))
        is_code = re.search("[\"'(]", word.text)
        if (is_in_error or _FLAG_WITH_VALUE.fullmatch(word.text)) and not is_code:
            return _diagnose_joined_words(word, container, is_in_error=is_in_error)
    if command and command[0].startswith("-"):
        why = f"its command replaces the entry point of the image, so the flag {command[0]} is taken for the program"
        fix = container.change_command(FieldEdit(("args",), words), FieldEdit(("command",), action=REMOVE))
        return Diagnosis(why, fix, assumption="these are arguments of the entry point")
    return None


def _diagnose_operators(words: list[str], container: ContainerContext) -> Diagnosis:
    """Returns the answer for a command without a shell that has an operator, such as `&&`."""
    operator = next(word for word in words if word in _OPERATORS)
    script = " ".join(word if word in _OPERATORS else shlex.quote(word) for word in words)
    why = f"no shell reads its command, so {operator} is an argument"
    return Diagnosis(why, _replace_command(container, "sh", "-c", script), assumption="the image has sh")


def _diagnose_shell_arguments(words: list[str], container: ContainerContext) -> Diagnosis | None:
    """Returns the answer if a shell does not get its script as the one argument after -c."""
    shell, *arguments = words
    if len(arguments) == 1 and " " in arguments[0]:
        fix = _replace_command(container, shell, "-c", arguments[0].removeprefix("-c "))
        if arguments[0].startswith("-c "):
            return Diagnosis("-c and the script are one argument, and not two", fix, assumption="the rest is a script")
        return Diagnosis(f"without -c, {shell} takes its argument for a file's name", fix, assumption="it is a script")
    if len(arguments) < 3:
        return None

    flag, script, *ignored = arguments
    is_program_name = len(ignored) == 1 and ignored[0] in (*SHELLS, "--", "_")  # It is meant to become $0.
    if not SCRIPT_FLAG.fullmatch(flag) or _SCRIPT_ARGUMENT.search(script) or is_program_name:
        return None
    parts = [script, *ignored]
    separator = "\n" if all(" " in part for part in parts) else " "
    fix = _replace_command(container, shell, flag, separator.join(parts))
    why = f"{shell} -c only runs its first argument, and ignores the {len(ignored)} after it"
    return Diagnosis(why, fix, assumption="they are one script")


def _diagnose_joined_words(
    word: ContainerSetting, container: ContainerContext, *, is_in_error: bool
) -> Diagnosis | None:
    """Returns the answer for an item of command or args that looks like several."""
    field = str(word.path[0])
    index = int(word.path[1])
    items = container.spec[field]
    fix = container.change_command(FieldEdit((field,), [*items[:index], *word.text.split(), *items[index + 1 :]]))
    why = f"item {index + 1} of its {field} contains spaces, so the program gets it as one argument"
    diagnosis = Diagnosis(why, fix, assumption="it should be several")
    if container.reports(_UNKNOWN_FLAG) or (is_in_error and "=" not in word.text):
        return diagnosis
    return None if container.failures else diagnosis.as_hint()


def _replace_command(container: ContainerContext, *words: str) -> ShellCommand | None:
    edits = [FieldEdit(("command",), list(words))]
    if container.spec.get("args"):
        edits.append(FieldEdit(("args",), action=REMOVE))
    return container.change_command(*edits)


def early_end_reason(container: ContainerContext) -> str:
    """Returns why the command of a container ends at once without an error; "" if it does not show that."""
    words = [word.text for word in container.words]
    if len(words) == 1 and posixpath.basename(words[0]) in SHELLS and not container.spec.get("stdin"):
        return "a shell without a script and without stdin ends at once"
    if re.search(r"(?<!&)&\s*$|--daemon|daemonize yes|service \S+ start|daemon on", container.command_line):
        return "its command leaves the program in the background, and a container ends with its first process"
    for line in container.file_lines:
        if re.fullmatch(r"daemon(ize)?( +(yes|on))?;?", line.text):
            return f"{line.origin} has `{line.text}`, which sends a server to the background"
    if container.spec.get("command") and len(container.command_line) < 80 and container.objects.may_quote_variables:
        return f"its command `{' '.join(words)}` replaces that of the image"
    return ""


def diagnose_opened_ports(container: ContainerContext) -> Diagnosis | None:
    """Returns why a program cannot open its port: something else has it, or it needs root."""
    if container.reports("address (already )?in use|EADDRINUSE"):
        return _diagnose_taken_port(container)
    if not container.reports(_DENIED_PORT):
        return None
    privileged = [port for port in _ports_of(container) if port < _PRIVILEGED_PORTS_END]
    if not privileged:
        return None
    user = container.security_setting("runAsUser")
    identity = f"as the user {user}" if user else "without root or without the capability NET_BIND_SERVICE"
    why = f"the port {min(privileged)} is below {_PRIVILEGED_PORTS_END}, and the container runs {identity}"
    return Diagnosis(why, advice="Use a higher port, also as targetPort of its Service.")


def _diagnose_taken_port(container: ContainerContext) -> Diagnosis | None:
    ports = _ports_of(container)
    spec = container.pod["spec"]
    for other in spec["containers"]:
        if other["name"] == container.name:
            continue
        shared = ports & _ports_of(ContainerContext(container.pod, other["name"], container.objects))
        if shared or (other["image"] == container.spec["image"] and not ports):
            in_common = f"the port {min(shared)}" if shared else "the same image"
            why = f"the container {other['name']} has {in_common} too, and the containers of a pod share their ports"
            return Diagnosis(why, advice=_SHARED_PORTS_ADVICE)
    for listener in listeners_of(container.pod, container.objects) or ():
        if listener.container not in ("", container.name) and not ports:
            why = f"the container {listener.container} listens on {listener}, and a pod's containers share their ports"
            return Diagnosis(why, advice=_SHARED_PORTS_ADVICE)
    if spec.get("hostNetwork"):
        why = f"with hostNetwork, the pod shares the ports of the node {spec.get('nodeName')} with all programs there"
        return Diagnosis(why, advice="Use another port, or remove hostNetwork.")
    if open_address(container.pod) == "$POD_IP":
        return _diagnose_shared_network(container)
    return None


def _diagnose_shared_network(container: ContainerContext) -> Diagnosis:
    """Pods with loopback addresses, as the default engine gives them, are programs in the network of the machine."""
    shared = "the pod shares the network of this machine with Services and other pods"
    if "POD_IP" in container.command_line:
        why = f"{shared}, so a program that listens on all addresses, and not on its $POD_IP, takes the port from it"
        return Diagnosis(why, advice="Stop that program, which may be a pod of an earlier revision.")
    why = f"{shared}, so its program must listen on $POD_IP, and not on all addresses"
    return Diagnosis(why, advice="Pass it the variable POD_IP as its address, or use `minik8s up --engine oci`.")


def diagnose_dropped_privileges(container: ContainerContext) -> Diagnosis | None:
    """Returns the answer if a program may not change an owner or its user, because of its securityContext."""
    if not container.reports(_DENIED_OWNER):
        return None
    if user := container.security_setting("runAsUser"):
        why = f"the container runs as the user {user} (runAsUser), who may neither become another nor change its files"
        return Diagnosis(why, advice="Let it use a directory that it creates itself, or run it as its image expects.")
    capabilities = container.security_setting("capabilities") or {}
    needed = {"CHOWN", "FOWNER", "SETGID", "SETUID"}
    dropped = {name.upper() for name in capabilities.get("drop") or ()}
    lost = needed if "ALL" in dropped else needed & dropped
    if missing := lost.difference(capabilities.get("add") or ()):
        why = f"its securityContext drops the capabilities {', '.join(sorted(missing))}"
        return Diagnosis(why, advice="Add those that it needs, or use an image that does not start as root.")
    return None


def diagnose_architecture(container: ContainerContext) -> Diagnosis | None:
    """Returns the answer if the kernel does not know the format of the program."""
    if container.reports(r"(^|: )exec \S+: no such file"):
        why = "the kernel also reports this for a file that exists, if the image lacks its loader or its interpreter"
        advice = "Check its first line and its line ends, or build it for the C library of the image."
        return hint_diagnosis(why, advice=advice)
    if not container.reports("exec format error"):
        return None
    node = node_of_pod(container.pod, container.objects)
    architecture = labels_of(node).get("kubernetes.io/arch") or "architecture of the node"
    why = f"the program is not built for {architecture}, or it is a script without a first line that begins with #!"
    return Diagnosis(why, advice="Build the image for this architecture, or add that line to the script.")


def _ports_of(container: ContainerContext) -> set[int]:
    """Returns the ports of a container: those in its errors, or else the observed ones, or else the declared ones."""
    lines = [line for line in container.failures if re.search("(?i)bind|listen", line)]
    numbers = re.findall(r"(?:[\d\]]:|::|port )(\d{2,5})\b", "\n".join(lines))  # 0.0.0.0:80, :::80, or port 80
    logged = {int(number) for number in numbers if int(number) >= 80}
    observed = {listener.port for listener in container.own_listeners()}
    return logged or observed or {port["containerPort"] for port in container.spec.get("ports") or ()}
