"""What a runtime says about itself, in the responses to CRI's calls Version and Status."""

from functools import cache
from importlib import metadata

from minik8s.node.runtime.engines.engine import Engine
from minik8s.wire.cri import api_pb2 as cri


def version_response(engine: Engine) -> cri.VersionResponse:
    """Returns the runtime's version, which also tells whether it runs programs or images."""
    runtime_version = f"{_minik8s_version()}+{engine.runs}"
    return cri.VersionResponse(
        version="0.1.0", runtime_name="minik8s", runtime_version=runtime_version, runtime_api_version="v1"
    )


def status_response(engine: Engine, *, is_verbose: bool) -> cri.StatusResponse:
    """Returns the runtime's conditions, and the features of each of its handlers."""
    handlers = [cri.RuntimeHandler(name=name) for name in ("", *engine.handlers)]
    for handler in handlers:
        handler.features.recursive_read_only_mounts = engine.has_recursive_readonly(handler.name)
    return cri.StatusResponse(
        status=cri.RuntimeStatus(conditions=_conditions(engine)),
        info={"engine": engine.name, **engine.info} if is_verbose else {},
        runtime_handlers=handlers,
        features=cri.RuntimeFeatures(supplemental_groups_policy=True),
    )


def _conditions(engine: Engine) -> list[cri.RuntimeCondition]:
    network = cri.RuntimeCondition(type="NetworkReady", status=True)
    if error := engine.network_error():
        network = cri.RuntimeCondition(type="NetworkReady", status=False, reason="NetworkPluginNotReady", message=error)
    conditions = [cri.RuntimeCondition(type="RuntimeReady", status=True), network]
    # Like containerd's condition for deprecations: only present, and then false, if there are warnings.
    for reason, message in engine.warnings.items():
        conditions.append(cri.RuntimeCondition(type="RuntimeHasNoWarnings", reason=reason, message=message))
    return conditions


@cache
def _minik8s_version() -> str:
    """Returns the version of minik8s. Reading it takes milliseconds, and a process may have many runtimes."""
    return metadata.version("minik8s")
