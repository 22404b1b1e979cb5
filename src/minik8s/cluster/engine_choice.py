"""Chooses the engine of a new cluster for `--engine auto`, from the facts about the machine. Pure."""

import msgspec

from minik8s.cluster import doctor
from minik8s.kit.machine.cgroups import describe_limits_without_cgroups
from minik8s.kit.machine.facts import MachineFacts

AUTO = "auto"
_DIFFERENCES = "with process, pods cannot have hostPID or CSI drivers"


class EngineChoice(msgspec.Struct, frozen=True):
    """An engine, and what the user should know about its choice."""

    engine: str
    notes: list[str]


def choose_engine(machine: MachineFacts, *, has_program: bool = False) -> EngineChoice:
    """Return `oci` if it works for this user and this cluster, and otherwise `process`.

    `has_program`: an operator runs as a program of this machine.
    """
    if has_program and not machine.user:
        return _choose_process("root's nodes of oci cannot reach a PROGRAM of this machine")
    if missing := [entry.what for entry in doctor.find_missing_requirements(machine)["oci"] if entry.is_needed]:
        notes = [f"to get oci for new clusters: {doctor.oci_setup_command(machine)}"]
        if machine.namespaces_error or machine.network_error:
            notes.append("until then, pods cannot run images")
        return _choose_process(", and ".join(missing), *notes)
    if machine.containers_error:
        return _choose_process(f"a trial container did not run ({machine.containers_error})")
    notes = ["--engine auto chooses oci, as a trial container has run"]
    if not machine.has_cgroups or machine.unlimited:
        effects = (
            describe_limits_without_cgroups(machine.unlimited)
            if machine.has_cgroups
            else describe_limits_without_cgroups()
        )
        notes.append(f"{effects}: minik8s doctor shows what to change")
    return EngineChoice("oci", notes)


def _choose_process(reason: str, *notes: str) -> EngineChoice:
    return EngineChoice("process", [f"--engine auto chooses process and not oci, as {reason}", _DIFFERENCES, *notes])
