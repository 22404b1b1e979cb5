"""Files in volumes that have the wrong mode."""

import json

import pytest

from tests.tools.why.cluster_states import CRASHED, ask, command_of, document, pod, secret, workload

SOURCES = [document("ConfigMap", "s", "data: {create: work}"), secret("s", create="work")]
MOUNT = "volumeMounts: [{name: v, mountPath: /s}]"


@pytest.mark.parametrize(
    ("volume", "patch"),
    [
        ("configMap: {name: s}", 'configMap/defaultMode","value":493'),
        ("secret: {secretName: s, defaultMode: 256}", 'secret/defaultMode","value":320'),
        ("configMap: {name: s, defaultMode: 493, items: [{key: create, path: create, mode: 292}]}", "items/0/mode"),
    ],
)
def test_script_that_the_runtime_cannot_start_needs_another_mode(volume: str, patch: str) -> None:
    message = 'OCI runtime create failed: unable to start container process: exec: "/s/create": permission denied'
    state = {"state": {"waiting": {"reason": "RunContainerError", "message": message}}}
    web = pod("web", f"command: [/s/create], {MOUNT}", f"volumes: [{{name: v, {volume}}}]", state)
    answer = ask([*workload("Deployment", web), *SOURCES])
    assert "not executable" in answer.cause and patch in command_of(answer)


@pytest.mark.parametrize(("action", "is_executed"), [("sh: 1:", True), ("cannot write", False)])
def test_file_name_create_does_not_affect_whether_permission_denied_means_not_executable(
    action: str, is_executed: bool
) -> None:
    web = pod("web", MOUNT, "volumes: [{name: v, configMap: {name: s}}]", CRASHED)
    answer = ask([web, *SOURCES], {"web/c": f"{action} /s/create: Permission denied"})
    assert ("not executable" in answer.cause) == is_executed


@pytest.mark.parametrize(
    ("mode", "error"),
    [
        (0o600, 'FATAL: could not load private key file "/s/create": Permission denied'),
        (0o444, 'FATAL: private key file "/s/create" has group or world access'),
    ],
)
def test_key_that_is_too_private_or_too_open_gets_the_same_remedy(mode: int, error: str) -> None:
    web = pod("web", MOUNT, f"volumes: [{{name: v, secret: {{secretName: s, defaultMode: {mode}}}}}]", CRASHED)
    advice = ask([web, *SOURCES], {"web/c": error}).advice
    assert "fsGroup" in advice and "0640" in advice


POSTGRES = 'FATAL: private key file "/s/create" has group or world access'
SSH = "error: Permissions 0644 for '/s/create' are too open."


@pytest.mark.parametrize(
    ("error", "mode", "context", "values"),
    [
        (POSTGRES, 0o644, "runAsUser: 7", [0o640, 7]),
        (POSTGRES, 0o644, "fsGroup: 7", [0o640]),
        (POSTGRES, 0o640, "fsGroup: 7", []),
        (SSH, 0o644, "runAsUser: 7", []),
        (SSH, 0o644, "fsGroup: 7", []),
        (SSH, 0o644, "", [0o400]),
    ],
)
def test_open_key_gets_only_a_mode_with_which_its_program_can_still_read_it(
    error: str, mode: int, context: str, values: list[int]
) -> None:
    spec = f"volumes: [{{name: v, secret: {{secretName: s, defaultMode: {mode}}}}}], securityContext: {{{context}}}"
    answer = ask([*workload("Deployment", pod("web", MOUNT, spec, CRASHED)), *SOURCES], {"web/c": error})
    patch = json.loads(answer.fix.runs[0][-1]) if answer.fix else []
    assert [operation["value"] for operation in patch] == values
    assert values or "init container" in answer.advice
    assert ("fsGroup lets the group" in answer.cause) == ("fsGroup" in context)


@pytest.mark.parametrize(
    ("context", "advice"), [("runAsUser: 7", ""), ("", "Set securityContext.fsGroup"), ("fsGroup: 7", "init container")]
)
def test_fs_group_is_proposed_only_to_a_pod_that_lacks_it(context: str, advice: str) -> None:
    web = pod("web", MOUNT, f"volumes: [{{name: v, emptyDir: {{}}}}], securityContext: {{{context}}}", CRASHED)
    answer = ask(workload("Deployment", web), {"web/c": "error: cannot create /s/data: Permission denied"})
    assert advice in answer.advice and bool(advice) != ("fsGroup" in command_of(answer))


def test_open_key_in_a_volume_without_modes_is_not_put_down_to_a_default_mode() -> None:
    answer = ask([pod("web", MOUNT, "volumes: [{name: v, emptyDir: {}}]", CRASHED)], {"web/c": SSH})
    assert "has the mode" not in answer.cause and not answer.fix


@pytest.mark.parametrize("command", ["command: [/entry.sh]", "command: [entry.sh]", "args: [/entry.sh]"])
def test_script_without_its_interpreter_is_not_called_missing(command: str) -> None:
    message = "unable to start container process: exec /entry.sh: no such file or directory"
    state = {"state": {"waiting": {"reason": "RunContainerError", "message": message}}}
    answer = ask([pod("web", command, state=state)])
    assert "no program" not in answer.cause and "its line ends" in answer.advice


def test_config_map_that_is_mounted_over_a_file_of_the_image_gets_a_sub_path() -> None:
    message = f"mount /data/containers/{'c' * 64}/rootfs/etc/nginx/nginx.conf: Not a directory"
    state = {"state": {"waiting": {"reason": "RunContainerError", "message": message}}}
    mount = "volumeMounts: [{name: v, mountPath: /etc/nginx/nginx.conf}]"
    web = pod("web", mount, "volumes: [{name: v, configMap: {name: conf}}]", state)
    answer = ask([web, document("ConfigMap", "conf", "data: {nginx.conf: a}")])
    assert "its volumeMount has no subPath" in answer.cause
    assert '"subPath":"nginx.conf"' in command_of(answer)
