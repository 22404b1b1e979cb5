"""`kubectl certificate`: approves or denies CertificateSigningRequests."""

from collections.abc import Callable

from minik8s.kit.time.clock import SystemClock, timestamp
from minik8s.kubectl.connection.command_line import Arguments, CommandSpec, Flags
from minik8s.kubectl.connection.errors import ErrorCollector
from minik8s.kubectl.connection.session import CommandContext
from minik8s.kubectl.output.printers import OUTPUT, ObjectPrinter
from minik8s.kubectl.resource_arguments import FILENAME, SELECTOR, live


def _decide(kind: str, decision: str) -> Callable[[CommandContext, Arguments, Flags], None]:
    def run(kubectl: CommandContext, words: Arguments, flags: Flags) -> None:
        errors, report = ErrorCollector(), ObjectPrinter(flags)
        targets = words if not words or "/" in words[0] else ["certificatesigningrequests", *words]
        for item in live(kubectl, targets, flags, errors):
            with errors.of_one():
                status = item.document.setdefault("status", {})
                conditions = status.setdefault("conditions", [])
                if not any(each["type"] == kind for each in conditions):
                    message = f"This CSR was {decision} by kubectl certificate {kind.lower().removesuffix('d')}."
                    change = {"type": kind, "status": "True", "reason": f"Kubectl{kind[:-1]}", "message": message}
                    conditions.append(change | {"lastUpdateTime": timestamp(SystemClock())})
                    item.document = kubectl.rest.call("PUT", item.path("approval"), item.document)
                report.tell(item, decision)
        errors.raise_collected()

    return run


_FLAGS = (*FILENAME, SELECTOR, *OUTPUT)

COMMAND = CommandSpec(
    "certificate SUBCOMMAND",
    "",
    commands=(
        CommandSpec(
            "approve (-f FILENAME | NAME)",
            "Approve a certificate signing request",
            _decide("Approved", "approved"),
            _FLAGS,
        ),
        CommandSpec(
            "deny (-f FILENAME | NAME)", "Deny a certificate signing request", _decide("Denied", "denied"), _FLAGS
        ),
    ),
)
