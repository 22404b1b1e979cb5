"""The pages /statusz and /flagz: version, uptime and flags of a server process. Pure; called by `non_resource_paths`.

As k8s.io/apiserver's: plain text unless the client requests the kind by its media type
(`application/json;as=Statusz;g=config.k8s.io;v=v1beta1`).
"""

from collections.abc import Mapping, Sequence
from datetime import UTC, datetime

import msgspec

from minik8s.api.documents import Document
from minik8s.api.errors import StatusError
from minik8s.api.request import JSON
from minik8s.control.apiserver.rest import content_negotiation
from minik8s.kit.time.clock import rfc3339

PATHS = ("/flagz", "/statusz")
_COMPONENT = "apiserver"
_GROUP = "config.k8s.io"
_VERSIONS = ("v1alpha1", "v1beta1")
_KINDS = {"/flagz": "Flagz", "/statusz": "Statusz"}
_WARNING = (
    "Warning: This endpoint is not meant to be machine parseable, has no formatting compatibility guarantees and is "
    "for debugging purposes only."
)


class ServerProcessInfo(msgspec.Struct, frozen=True):
    """The start time, version, paths and flags of a server process, which /statusz and /flagz show."""

    started_s: float
    version: str  # of Kubernetes: 1.36.0
    runtime: str
    paths: Sequence[str] = ()
    flags: Mapping[str, str] = msgspec.field(default_factory=dict)

    @property
    def minor_version(self) -> str:
        """The minor version: `1.36`."""
        return self.version.rpartition(".")[0]


class ZPageResponse(msgspec.Struct, frozen=True):
    """The response for /statusz or /flagz."""

    body: bytes
    content_type: str
    warning: str = ""


def render(path: str, accept: str, facts: ServerProcessInfo, now_s: float) -> ZPageResponse:
    """Returns the page at one of PATHS. Raises StatusError NotAcceptable."""
    for kind, parameters in content_negotiation.parse_accept_header(accept):
        if kind in ("", "text/plain", "text/*", "*/*") and "as" not in parameters:
            return ZPageResponse(_page_as_text(path, facts, now_s).encode(), "text/plain; charset=utf-8")
        is_asked = parameters.get("as") == _KINDS[path] and parameters.get("g") == _GROUP
        if kind in (JSON, content_negotiation.YAML) and is_asked and (version := parameters.get("v", "")) in _VERSIONS:
            body = msgspec.json.encode(_page_as_document(path, facts, now_s, version))
            name = path.removeprefix("/")
            old = f"This version of the {name} endpoint is deprecated. Please use a newer version."
            warning = old if version == _VERSIONS[0] else ""
            shown = content_negotiation.to_yaml(body) if kind == content_negotiation.YAML else body + b"\n"
            return ZPageResponse(shown, f"{kind};g={_GROUP};v={version};as={_KINDS[path]}", warning)
    types = "application/json, application/yaml, text/plain"
    raise StatusError("NotAcceptable", f"only the following media types are accepted: {types}")


def _page_as_document(path: str, facts: ServerProcessInfo, now_s: float, version: str) -> Document:
    document: Document = {
        "kind": _KINDS[path],
        "apiVersion": f"{_GROUP}/{version}",
        "metadata": {"name": _COMPONENT},
    }
    if path == "/flagz":
        return document | {"flags": dict(facts.flags)}
    return document | {
        "startTime": rfc3339(facts.started_s),
        "uptimeSeconds": max(0, int(now_s - facts.started_s)),
        "goVersion": facts.runtime,
        "binaryVersion": facts.version,
        "emulationVersion": facts.minor_version,
        "paths": list(facts.paths),
    }


def _page_as_text(path: str, facts: ServerProcessInfo, now_s: float) -> str:
    head = f"\n{_COMPONENT} {path.removeprefix('/')}\n{_WARNING}\n"
    if path == "/flagz":
        return head + "".join(f"{name}: {value}\n" for name, value in sorted(facts.flags.items()))
    minutes, seconds = divmod(max(0, int(now_s - facts.started_s)), 60)
    hours, minutes = divmod(minutes, 60)
    started = datetime.fromtimestamp(facts.started_s, UTC).strftime("%a %b %e %H:%M:%S UTC %Y")
    values = {
        "Started": started,
        "Up": f"{hours} hr {minutes:02} min {seconds:02} sec",
        "Go version": facts.runtime,
        "Binary version": facts.version,
        "Emulation version": facts.minor_version,
        "Paths": " ".join(facts.paths),
    }
    return f"{head}\n" + "".join(f"{name}: {value}\n" for name, value in values.items())
