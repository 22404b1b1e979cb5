"""The flags of kubectl that `minik8s kubectl` lacks. They are refused as «not supported here», never ignored."""

from collections.abc import Sequence

GLOBAL = (
    "--disable-compression --kuberc --log-flush-frequency --match-server-version --profile --profile-output --vmodule"
    " --warnings-as-errors"
)
BY_COMMAND = {
    "apply edit-last-applied": "--validate --windows-line-endings",
    "certificate approve": "--force",
    "certificate deny": "--force",
    "cluster-info dump": "--pod-running-timeout",
    "config set": "--set-raw-bytes",
    "config set-credentials": "--auth-provider --auth-provider-arg --exec-interactive-mode --exec-provide-cluster-info",
    "create": "--edit --windows-line-endings",
    "debug": "--custom --filename -f",
    "diff": "--concurrency --prune --prune-allowlist",
    "drain": "--chunk-size --skip-wait-for-delete-timeout",
    "edit": "--output-patch --save-config --windows-line-endings",
    "events": "--chunk-size",
    "exec": "--filename -f",
    "expose": "--override-type --overrides",
    "kustomize": (
        "--as-current-user --enable-alpha-plugins --enable-helm --env -e --helm-api-versions --helm-command"
        " --helm-debug --helm-kube-version --load-restrictor --mount --network --network-name"
    ),
    "logs": "--insecure-skip-tls-verify-backend",
    "proxy": "--append-server-path --disable-filter --keepalive --reject-methods --unix-socket -u",
    "replace": "--raw",
    "run": "--filename -f --kustomize -k --override-type --recursive -R --wait",
    "set env": "--resolve",
    "set selector": "--resource-version",
    "top node": "--use-protocol-buffers",
    "top pod": "--use-protocol-buffers",
    "wait": "--local",
}
# The help of kubectl 1.33 does not show these: they are deprecated, or came with 1.34.
_NOT_IN_HELP = {
    "--record": "annotate apply autoscale create edit expose label patch replace run scale set",
    "--cpu": "autoscale",
    "--memory": "autoscale",
    "--show-managed-fields": "api-resources",
    "--show-swap": "top",
}


def unsupported_flags_of(path: Sequence[str]) -> list[str]:
    """Returns what a command such as `["set", "env"]` lacks, without the global flags."""
    hidden = [flag for flag, commands in _NOT_IN_HELP.items() if path and path[0] in commands.split()]
    return [*BY_COMMAND.get(" ".join(path), "").split(), *hidden]


def is_unsupported(path: Sequence[str], flag: str) -> bool:
    """Whether kubectl has a flag that the parser does not know."""
    return flag in GLOBAL.split() or flag in unsupported_flags_of(path)
