"""`kubectl config`: prints and changes kubeconfig files. Each entry is changed in the file that contains it."""

import base64
from collections.abc import Callable
from pathlib import Path
from typing import Any

from minik8s.kubectl.connection import clientconfig
from minik8s.kubectl.connection.clientconfig import SECTIONS
from minik8s.kubectl.connection.command_line import Arguments, CommandSpec, Flag, Flags
from minik8s.kubectl.connection.errors import CommandError, quoted
from minik8s.kubectl.connection.kubeconfig_edits import place_of, set_current, set_property, write_entry
from minik8s.kubectl.connection.session import CommandContext
from minik8s.kubectl.output.printers import OUTPUT, printer, to_name
from minik8s.kubectl.output.tabwriter import align

Document = dict[str, Any]
_SECRETS = {"certificate-authority-data": "DATA+OMITTED", "client-certificate-data": "DATA+OMITTED"}
_SECRETS |= {"client-key-data": "DATA+OMITTED", "token": "REDACTED", "password": "REDACTED"}
_FILES = ("certificate-authority", "client-certificate", "client-key")


def _view(kubectl: CommandContext, words: Arguments, flags: Flags) -> None:
    document = clientconfig.merged(flags.kubeconfig)
    if flags.minify:
        document = _minified(document, flags.context or document["current-context"])
    for section, key in SECTIONS.items():
        document[section] = [
            {"name": each["name"], key: _shown(each[key], flags)} for each in document[section]
        ] or None
    write = printer(flags)
    if write is None or write is to_name:
        raise CommandError(f"unable to match a printer suitable for the output format {quoted(flags.output)}")
    print(write(document), end="")


def _minified(document: Document, name: str) -> Document:
    context = clientconfig.entry(document, "contexts", name)
    if context is None:
        raise CommandError("current-context must exist in order to minify")
    names_by_section = {"contexts": name, "clusters": context.get("cluster"), "users": context.get("user")}
    kept = {
        section: [each for each in document[section] if each["name"] == names_by_section[section]]
        for section in SECTIONS
    }
    return document | kept | {"current-context": name}


def _shown(entry: Document, flags: Flags) -> Document:
    if flags.flatten:
        for key in _FILES:
            if entry.get(key):
                data = _file(key, entry[key], embed=True)
                entry = _without_twins(entry, data) | data
    return entry if flags.raw else {key: _SECRETS.get(key, value) for key, value in entry.items()}


def _get_contexts(kubectl: CommandContext, words: Arguments, flags: Flags) -> None:
    document = clientconfig.merged(flags.kubeconfig)
    contexts = {each["name"]: each["context"] for each in document["contexts"]}
    for word in words:
        if word not in contexts:
            raise CommandError(f"context {word} not found")
    names = words or sorted(contexts)
    if flags.output == "name":
        print("".join(f"{name}\n" for name in names), end="")
        return
    lines = [] if flags.no_headers else ["CURRENT\tNAME\tCLUSTER\tAUTHINFO\tNAMESPACE"]
    for name in names:
        cells = [contexts[name].get(key) or "" for key in ("cluster", "user", "namespace")]
        lines.append("\t".join(["*" if name == document["current-context"] else "", name, *cells]))
    print(align("\n".join([*lines, ""])), end="")


def _current_context(kubectl: CommandContext, words: Arguments, flags: Flags) -> None:
    name = clientconfig.merged(flags.kubeconfig)["current-context"]
    if not name:
        raise CommandError("current-context is not set")
    print(name)


def _names(section: str) -> Callable[[CommandContext, Arguments, Flags], None]:
    def run(kubectl: CommandContext, words: Arguments, flags: Flags) -> None:
        print("\n".join(["NAME", *(each["name"] for each in clientconfig.merged(flags.kubeconfig)[section])]))

    return run


def _use_context(kubectl: CommandContext, words: Arguments, flags: Flags) -> None:
    name = _only_word(words)
    if clientconfig.entry(clientconfig.merged(flags.kubeconfig), "contexts", name) is None:
        raise CommandError(f"no context exists with the name: {quoted(name)}")
    set_current(flags, name)
    print(f"Switched to context {quoted(name)}.")


def _set_context(kubectl: CommandContext, words: Arguments, flags: Flags) -> None:
    is_new_file = flags.kubeconfig and not Path(flags.kubeconfig).exists()
    document = {"current-context": ""} if is_new_file else clientconfig.merged(flags.kubeconfig)
    name = document["current-context"] if flags.current else _only_word(words)
    if not name:
        raise CommandError("no current context is set")
    fields = {key: getattr(flags, key) for key in ("cluster", "user", "namespace") if key in flags.given}
    is_there = clientconfig.entry(document, "contexts", name) is not None
    write_entry(flags, "contexts", name, lambda entry: entry | fields)
    print(f"Context {quoted(name)} {'modified' if is_there else 'created'}.")


def _set_cluster(kubectl: CommandContext, words: Arguments, flags: Flags) -> None:
    name = _only_word(words)
    fields: Document = {key: getattr(flags, key.replace("-", "_")) for key in ("server", "tls-server-name")}
    fields = {key: value for key, value in fields.items() if value}
    if "insecure-skip-tls-verify" in flags.given:
        fields["insecure-skip-tls-verify"] = flags.insecure_skip_tls_verify
    fields |= _file("certificate-authority", flags.certificate_authority, embed=flags.embed_certs)
    write_entry(flags, "clusters", name, lambda entry: _without_twins(entry, fields) | fields)
    print(f"Cluster {quoted(name)} set.")


def _set_credentials(kubectl: CommandContext, words: Arguments, flags: Flags) -> None:
    name = _only_word(words)
    fields: Document = {key: getattr(flags, key) for key in ("token", "username", "password") if getattr(flags, key)}
    for key in ("client-certificate", "client-key"):
        fields |= _file(key, getattr(flags, key.replace("-", "_")), embed=flags.embed_certs)
    if flags.exec_command:
        fields["exec"] = {
            "apiVersion": flags.exec_api_version,
            "command": flags.exec_command,
            "args": flags.exec_arg or None,
            "env": [dict(zip(("name", "value"), each.split("=", 1), strict=False)) for each in flags.exec_env] or None,
            "interactiveMode": "IfAvailable",
            "provideClusterInfo": False,
        }
    write_entry(flags, "users", name, lambda entry: _without_twins(entry, fields) | fields)
    print(f"User {quoted(name)} set.")


def _file(key: str, path: str, *, embed: bool) -> Document:
    if not path:
        return {}
    if not embed:
        return {key: str(Path(path).absolute())}
    try:
        return {f"{key}-data": base64.b64encode(Path(path).read_bytes()).decode()}
    except OSError as error:
        raise CommandError(f"could not read {key} data from {path}: {error.strerror}") from error


def _without_twins(entry: Document, fields: Document) -> Document:
    """Removes the inline data if a file is set for the same field, and the other way round."""
    twins = {f"{key}-data" for key in fields} | {key.removesuffix("-data") for key in fields}
    return {key: value for key, value in entry.items() if key not in twins}


def _rename_context(kubectl: CommandContext, words: Arguments, flags: Flags) -> None:
    if len(words) != 2:
        raise CommandError(f"accepts 2 arg(s), received {len(words)}")
    old, new = words
    document = clientconfig.merged(flags.kubeconfig)
    entry = clientconfig.entry(document, "contexts", old)
    if entry is None:
        raise CommandError(f"cannot rename the context {quoted(old)}, it's not in {place_of(flags, 'contexts', old)}")
    if clientconfig.entry(document, "contexts", new) is not None:
        raise CommandError(f"cannot rename the context {quoted(old)}, the context {quoted(new)} already exists")
    write_entry(flags, "contexts", old, None)
    write_entry(flags, "contexts", new, lambda _: entry)
    if document["current-context"] == old:
        set_current(flags, new)
    print(f"Context {quoted(old)} renamed to {quoted(new)}.")


def _delete(section: str) -> Callable[[CommandContext, Arguments, Flags], None]:
    def run(kubectl: CommandContext, words: Arguments, flags: Flags) -> None:
        name, kind = _only_word(words), SECTIONS[section]
        document, place = clientconfig.merged(flags.kubeconfig), place_of(flags, section, _only_word(words))
        if clientconfig.entry(document, section, name) is None:
            raise CommandError(f"cannot delete {kind} {name}, not in {place}")
        if section == "contexts" and document["current-context"] == name:
            print(
                'warning: this removed your active context, use "kubectl config use-context" to select a different one'
            )
        write_entry(flags, section, name, None)
        print(f"deleted {kind} {name} from {place}")

    return run


def _set(kubectl: CommandContext, words: Arguments, flags: Flags) -> None:
    if len(words) != 2:
        raise CommandError(f"accepts 2 arg(s), received {len(words)}")
    set_property(flags, words[0], words[1])
    print(f"Property {quoted(words[0])} set.")


def _unset(kubectl: CommandContext, words: Arguments, flags: Flags) -> None:
    set_property(flags, _only_word(words), None)
    print(f"Property {quoted(words[0])} unset.")


def _only_word(words: Arguments) -> str:
    if len(words) != 1:
        raise CommandError(f"accepts 1 arg(s), received {len(words)}")
    return words[0]


_EMBED = Flag("embed-certs", kind="bool", help="Put the certificates into the kubeconfig.")

COMMAND = CommandSpec(
    "config SUBCOMMAND",
    "",
    commands=(
        CommandSpec("current-context", "Display the current-context", _current_context),
        CommandSpec("delete-cluster NAME", "Delete the specified cluster from the kubeconfig", _delete("clusters")),
        CommandSpec("delete-context NAME", "Delete the specified context from the kubeconfig", _delete("contexts")),
        CommandSpec("delete-user NAME", "Delete the specified user from the kubeconfig", _delete("users")),
        CommandSpec("get-clusters", "Display clusters defined in the kubeconfig", _names("clusters")),
        CommandSpec(
            "get-contexts [NAME]",
            "Describe one or many contexts",
            _get_contexts,
            (
                Flag("output", "o", help='"name" prints only the names.'),
                Flag("no-headers", kind="bool", help="No headers."),
            ),
        ),
        CommandSpec("get-users", "Display users defined in the kubeconfig", _names("users")),
        CommandSpec("rename-context OLD NEW", "Rename a context from the kubeconfig file", _rename_context),
        CommandSpec("set PROPERTY_NAME PROPERTY_VALUE", "Set an individual value in a kubeconfig file", _set),
        CommandSpec("set-cluster NAME", "Set a cluster entry in kubeconfig", _set_cluster, (_EMBED,)),
        CommandSpec(
            "set-context [NAME | --current]",
            "Set a context entry in kubeconfig",
            _set_context,
            (Flag("current", kind="bool", help="Modify the current context."),),
        ),
        CommandSpec(
            "set-credentials NAME",
            "Set a user entry in kubeconfig",
            _set_credentials,
            (
                _EMBED,
                Flag("exec-command", help="Credential plugin: the command to run."),
                Flag(
                    "exec-api-version",
                    default="client.authentication.k8s.io/v1",
                    help="API version of the credential plugin.",
                ),
                Flag("exec-arg", kind="list", help="Its arguments."),
                Flag("exec-env", kind="array", help="Environment variables for the credential plugin, as NAME=VALUE."),
            ),
        ),
        CommandSpec("unset PROPERTY_NAME", "Unset an individual value in a kubeconfig file", _unset),
        CommandSpec("use-context CONTEXT_NAME", "Set the current-context in a kubeconfig file", _use_context),
        CommandSpec(
            "view",
            "Display merged kubeconfig settings or a specified kubeconfig file",
            _view,
            (
                Flag("output", "o", default="yaml", help="json, yaml, name, jsonpath=…, go-template=…"),
                *OUTPUT[1:],
                Flag("flatten", kind="bool", help="Include the content of certificate and key files in the output."),
                Flag(
                    "merge", kind="bool", default=True, help="Accepted for compatibility. All files are always merged."
                ),
                Flag("minify", kind="bool", help="Only print the entries that the current context uses."),
                Flag("raw", kind="bool", help="Also print secret data."),
            ),
        ),
    ),
)
