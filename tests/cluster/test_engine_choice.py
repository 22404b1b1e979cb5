"""What `--engine auto` chooses and says, for each state of a machine."""

import pytest

from minik8s.cluster.engine_choice import choose_engine
from minik8s.kit.machine.facts import MachineFacts


@pytest.mark.parametrize("machine", [MachineFacts(), MachineFacts(user="anna", users=1)])
def test_oci_is_chosen_even_without_optional_packages(machine: MachineFacts) -> None:
    choice = choose_engine(machine)
    assert choice.engine == "oci"
    assert len(choice.notes) == 1


def test_limits_that_oci_cannot_enforce_are_named() -> None:
    assert choose_engine(MachineFacts(has_cgroups=False)).notes[1].startswith("limits of cpu and pids are not enforced")
    assert choose_engine(MachineFacts(unlimited=["cpu"])).notes[1].startswith("limits of cpu are not enforced")


@pytest.mark.parametrize(
    ("machine", "command"),
    [
        pytest.param(MachineFacts(missing=["runc"]), "apt-get install runc", id="root"),
        pytest.param(
            MachineFacts(user="anna", users=1, has_subordinate_ids=True, missing=["runc"]),
            "sudo apt-get install runc uidmap",
            id="a fresh Debian",
        ),
        pytest.param(
            MachineFacts(
                user="anna",
                missing=["runc"],
                namespaces_error="mount: Permission denied",
                settings={"kernel/apparmor_restrict_unprivileged_userns": "1"},
            ),
            "sudo apt-get install runc; sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0"
            " | sudo tee -a /etc/sysctl.d/99-minik8s.conf",
            id="Ubuntu's rule",
        ),
    ],
)
def test_fallback_to_the_process_engine_names_its_limits_and_the_command_that_installs_oci(
    machine: MachineFacts, command: str
) -> None:
    choice = choose_engine(machine)
    assert choice.engine == "process"
    assert "there is no runc" in choice.notes[0]
    assert "cannot have hostPID" in choice.notes[1]
    assert choice.notes[2] == f"to get oci for new clusters: {command}"


def test_installed_programs_are_not_enough_if_no_container_runs() -> None:
    choice = choose_engine(MachineFacts(containers_error="ip: Unknown device type."))
    assert choice.engine == "process"
    assert "ip: Unknown device type." in choice.notes[0]


def test_process_is_chosen_if_roots_cluster_must_reach_a_program_of_the_machine() -> None:
    assert choose_engine(MachineFacts(), has_program=True).engine == "process"
    assert choose_engine(MachineFacts(user="anna"), has_program=True).engine == "oci"


def test_root_in_a_container_is_told_that_the_options_help_only_other_users() -> None:
    choice = choose_engine(MachineFacts(namespaces_error="mount: Operation not permitted", is_container=True))
    assert choice.notes[2].endswith("systempaths=unconfined, and run the cluster as an ordinary user")


def test_process_is_chosen_behind_a_firewall_with_the_command_that_opens_it() -> None:
    choice = choose_engine(MachineFacts(firewall_command="sudo ufw allow in on m8s-+"))
    assert choice.engine == "process"
    assert "a firewall blocks" in choice.notes[0]
    assert choice.notes[2] == "to get oci for new clusters: sudo ufw allow in on m8s-+"
