"""Finds the cause of what a container's program reports, in the objects of the cluster. Pure.

The log only gives the clue: an address, a path, a variable, a refused request. An answer needs objects that confirm it
now, so an error that has been resolved since gets none.
"""

from collections.abc import Callable, Sequence

from minik8s.why.api_access import diagnose_api_access
from minik8s.why.connections import diagnose_configured_addresses, diagnose_failed_connections
from minik8s.why.container_settings import ContainerContext
from minik8s.why.diagnosis import Diagnosis
from minik8s.why.engine_limits import (
    diagnose_ignored_fs_group,
    diagnose_missing_users,
    diagnose_replaced_image,
    diagnose_separate_localhost,
)
from minik8s.why.environment_variables import (
    diagnose_quoted_values,
    diagnose_secret_values,
    diagnose_service_links,
    diagnose_unexpanded_variables,
    diagnose_unset_variables,
)
from minik8s.why.mounted_paths import diagnose_mounts, diagnose_paths, diagnose_unused_volumes
from minik8s.why.program_starts import diagnose_architecture, diagnose_command_words, diagnose_opened_ports
from minik8s.why.shared_state import diagnose_locked_volume, diagnose_passwords

Check = Callable[[ContainerContext], Diagnosis | None]

LOG_CHECKS: Sequence[Check] = (
    diagnose_missing_users,
    diagnose_ignored_fs_group,
    diagnose_separate_localhost,
    diagnose_api_access,
    diagnose_service_links,
    diagnose_unexpanded_variables,
    diagnose_opened_ports,
    diagnose_locked_volume,
    diagnose_paths,
    diagnose_unset_variables,
    diagnose_failed_connections,
    diagnose_architecture,
    diagnose_replaced_image,
)
"""The checks that start from an error in the log."""

SETTING_CHECKS: Sequence[Check] = (diagnose_secret_values, diagnose_configured_addresses, diagnose_mounts)
"""The checks for mistakes that the objects show without an error in the log."""


def diagnose_program(container: ContainerContext, *, is_failing: bool = True) -> Diagnosis | None:
    """Returns the first mistake that concerns a container. `is_failing`: it has ended, or does not become ready."""
    checks = [*LOG_CHECKS, *SETTING_CHECKS, diagnose_passwords]
    if is_failing:
        checks = [*LOG_CHECKS, diagnose_command_words, *SETTING_CHECKS, diagnose_passwords, diagnose_quoted_values]
        checks.append(diagnose_unused_volumes)
    return next(filter(None, (check(container) for check in checks)), None)
