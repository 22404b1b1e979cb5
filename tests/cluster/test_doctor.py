"""What is said to help, for each thing that a machine may lack."""

from pathlib import Path

import pytest

from minik8s.cluster import doctor
from minik8s.cluster.doctor import (
    engine_unavailable_reason,
    find_missing_requirements,
)
from minik8s.kit.machine.facts import MachineFacts, collect_machine_facts
from minik8s.kit.machine.namespaces_remedy import namespaces_remedy

_CLOSED = "unshare: Operation not permitted"


def test_complete_machine_gets_no_advice() -> None:
    assert find_missing_requirements(MachineFacts()) == {"process": [], "oci": [], "fake": []}
    assert engine_unavailable_reason("oci", MachineFacts()) == ""
    (finding,) = find_missing_requirements(MachineFacts(disks_error="there is no losetup"))["oci"]
    assert "there is no losetup" in finding.what and not finding.is_needed


@pytest.mark.parametrize(
    ("machine", "remedy"),
    [
        pytest.param(MachineFacts(missing=["runc"]), "sudo apt-get install runc", id="a program"),
        pytest.param(
            MachineFacts(
                user="anna",
                namespaces_error=_CLOSED,
                settings={"kernel/apparmor_restrict_unprivileged_userns": "1", "user/max_user_namespaces": "9"},
            ),
            "sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0 | sudo tee -a /etc/sysctl.d/99-minik8s.conf",
            id="Ubuntu's rule",
        ),
        pytest.param(
            MachineFacts(user="anna", namespaces_error=_CLOSED, settings={"user/max_user_namespaces": "0"}),
            "sudo sysctl -w user.max_user_namespaces=28633 | sudo tee -a /etc/sysctl.d/99-minik8s.conf",
            id="no namespaces at all",
        ),
        pytest.param(
            MachineFacts(user="anna", namespaces_error=_CLOSED, hides_processes=True),
            "sudo mount -o remount,hidepid=0 /proc",
            id="hidepid",
        ),
        pytest.param(
            MachineFacts(user="anna", namespaces_error=_CLOSED, is_container=True),
            "start the container with --security-opt seccomp=unconfined --security-opt apparmor=unconfined "
            "--security-opt systempaths=unconfined",
            id="Docker",
        ),
        pytest.param(MachineFacts(user="anna", namespaces_error=_CLOSED), "run the cluster as root", id="unknown"),
        pytest.param(
            MachineFacts(user="anna", network_error="the kernel lacks nft_masq (No such file or directory)"),
            "install the modules of your kernel, or use one with veth, bridge and nftables",
            id="a kernel without a module",
        ),
    ],
)
def test_missing_requirements_of_the_oci_engine_come_with_a_command(machine: MachineFacts, remedy: str) -> None:
    assert [each.remedy for each in find_missing_requirements(machine)["oci"] if each.is_needed] == [remedy]
    assert remedy in engine_unavailable_reason("oci", machine)
    assert not any(each.is_needed for each in find_missing_requirements(machine)["process"])


def test_subordinate_ids_and_cgroups_are_optional() -> None:
    users, limits = find_missing_requirements(MachineFacts(user="anna", users=1, has_cgroups=False))["oci"]
    assert users.remedy.startswith("sudo apt-get install uidmap; sudo usermod --add-subuids")
    assert users.remedy.endswith(" anna")
    assert not users.is_needed
    assert not limits.is_needed
    assert limits.remedy == "run the cluster as root"
    (delegated,) = find_missing_requirements(MachineFacts(user="anna", has_cgroups=False, delegates_cgroups=True))[
        "oci"
    ]
    assert "sudo loginctl enable-linger anna" in delegated.remedy
    assert "restart the cluster" in delegated.remedy, "a cluster that runs stays where it is"


def test_controller_that_the_kernel_lacks_is_not_blamed_on_systemd() -> None:
    machine = MachineFacts(user="anna", unlimited=["cpu", "memory"], absent_controllers=["memory"])
    memory, cpu = find_missing_requirements(machine)["oci"]
    assert memory.what == "limits of memory miss short peaks"
    assert "cgroup_enable=memory" in memory.remedy
    assert cpu.what == "limits of cpu are not enforced"


def test_advice_explains_how_to_delegate_cgroups_from_systemd() -> None:
    (cpu,) = find_missing_requirements(MachineFacts(user="anna", unlimited=["cpu"]))["oci"]
    assert cpu.what == "limits of cpu are not enforced"
    assert "Delegate=cpu cpuset io memory pids" in cpu.remedy


def test_doctor_advises_how_to_allow_ping() -> None:
    (requirement,) = find_missing_requirements(MachineFacts(user="anna", may_ping=False))["oci"]
    assert requirement.remedy == "sudo sysctl net.ipv4.ping_group_range='0 2147483647'"


def test_process_engine_needs_no_runc() -> None:
    assert find_missing_requirements(MachineFacts(missing=["runc"]))["process"] == []


def test_real_machine_can_be_inspected() -> None:
    assert set(find_missing_requirements(collect_machine_facts())) == {"process", "oci", "fake"}


@pytest.mark.parametrize("user", ["", "ann"])
def test_advice_names_the_packages_and_no_absent_package_manager(user: str) -> None:
    lacks = {"missing": ["runc"], "users": 1, "has_cgroups": False, "disks_error": "none"}
    machine = MachineFacts(user=user, has_apt=False, delegates_cgroups=True, **lacks)
    advice = str(find_missing_requirements(machine))
    assert "runc" in advice
    assert "apt-get" not in advice


_APPARMOR = {"kernel/apparmor_restrict_unprivileged_userns": "1"}


@pytest.mark.parametrize("user", ["", "ann"])
def test_container_is_told_its_options_and_what_to_run_on_its_host(user: str) -> None:
    machine = MachineFacts(user=user, namespaces_error=_CLOSED, settings=_APPARMOR, is_container=True)
    here, host = engine_unavailable_reason("oci", machine).split(". On the container's host")
    assert "start the container with --security-opt" in here
    assert ("as an ordinary user" in here) == (not user)
    assert "sysctl -w kernel.apparmor_restrict_unprivileged_userns=0" in host


def test_root_is_not_told_a_setting_that_only_restricts_others() -> None:
    machine = MachineFacts(namespaces_error=_CLOSED, settings=_APPARMOR)
    assert engine_unavailable_reason("oci", machine).endswith(": run it where root may mount")


def test_all_settings_that_forbid_namespaces_are_changed_at_once() -> None:
    machine = MachineFacts(user="ann", namespaces_error=_CLOSED, settings=_APPARMOR | {"user/max_user_namespaces": "0"})
    assert "userns=0 user.max_user_namespaces=28633 |" in engine_unavailable_reason("oci", machine)


@pytest.mark.parametrize(
    ("facts", "remedy"),
    [
        ({"missing": ["runc"], "has_sudo": False}, "apt-get update && apt-get install runc"),
        ({"missing": ["runc"], "has_sudo": False, "user": "ann"}, "sudo apt-get update && sudo apt-get install runc"),
        ({"missing": ["runc"], "has_apt": False}, "install the packages that Debian calls runc"),
        (
            {"may_ping": False, "user": "ann"},
            "start the container with --sysctl net.ipv4.ping_group_range='0 2147483647'",
        ),
        ({"has_cgroups": False, "user": "ann"}, "run the cluster as root, where root can write to /sys/fs/cgroup"),
        ({"disks_error": "not root", "user": "ann"}, "run the cluster as root, where root has loop devices"),
    ],
)
def test_advice_in_a_container_works_there(facts: dict[str, object], remedy: str) -> None:
    (requirement,) = find_missing_requirements(MachineFacts(is_container=True, **facts))["oci"]
    assert requirement.remedy == remedy


def test_missing_basic_program_is_named_with_its_package() -> None:
    machine = MachineFacts(missing_basics=["setsid"])
    (requirement,) = find_missing_requirements(machine)["process"]
    assert requirement.what.endswith("there is no setsid")
    assert requirement.remedy == "sudo apt-get install util-linux"
    assert not requirement.is_needed


@pytest.mark.parametrize(
    ("facts", "engines"),
    [
        ({}, ["process", "oci", "fake"]),
        ({"user": "ann", "users": 1000}, ["fake"]),
        ({"namespaces_error": _CLOSED}, ["process", "oci", "fake"]),
        ({"user": "ann", "users": 1, "network_error": "the kernel lacks veth"}, ["process", "fake"]),
    ],
)
def test_trial_pod_is_root_only_where_there_is_no_other_user(facts: dict[str, object], engines: list[str]) -> None:
    machine = MachineFacts(**facts)
    assert [engine for engine in ("process", "oci", "fake") if doctor.has_pod_user(engine, machine, 1000)] == engines


def test_one_command_for_ubuntu_also_provides_the_users_of_images() -> None:
    settings = {"kernel/apparmor_restrict_unprivileged_userns": "1"}
    machine = MachineFacts(user="ann", users=1, has_subordinate_ids=True, settings=settings, namespaces_error=_CLOSED)
    assert namespaces_remedy(machine).endswith("99-minik8s.conf; sudo apt-get install uidmap")
    assert doctor.oci_setup_command(machine).count("uidmap") == 1


def test_facts_name_the_basic_programs_that_are_on_no_path(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "env").symlink_to("/bin/sh")
    monkeypatch.setattr("minik8s.kit.machine.facts.TOOL_PATH", str(tmp_path))
    machine = collect_machine_facts()
    assert "setsid" in machine.missing_basics
    assert "env" not in machine.missing_basics
    assert not machine.has_sudo


@pytest.mark.parametrize(
    ("facts", "remedy"),
    [
        ({"user": "anna", "is_container": True, "has_cgroups": False, "delegates_cgroups": True}, "enable-linger"),
        ({"is_container": True, "disks_error": "no losetup"}, "install e2fsprogs"),
    ],
)
def test_remedy_in_a_container_matches_the_missing_requirement(facts: dict, remedy: str) -> None:
    (missing,) = find_missing_requirements(MachineFacts(**facts))["oci"]
    assert remedy in missing.remedy


@pytest.mark.parametrize(("user", "users", "is_warned"), [("anna", 1, True), ("anna", 2, False), ("", 1, False)])
def test_only_a_user_without_further_ids_is_warned(monkeypatch, user: str, users: int, is_warned: bool) -> None:
    monkeypatch.setattr(doctor, "collect_user_facts", lambda: MachineFacts(user=user, users=users))
    assert bool(doctor.single_user_warning()) == is_warned


def test_setup_line_installs_the_missing_programs_without_sudo() -> None:
    line = doctor.oci_setup_command(MachineFacts(missing=["runc"]))
    assert "install runc" in line and "sudo" not in line
