"""Says which containers a node without user namespaces refuses, and what the others can still do. Pure."""

from collections.abc import Collection
from pathlib import PurePosixPath

import msgspec

from minik8s.api.refused_containers import REFUSAL
from minik8s.node.runtime.engines.confined.start import VERSION_WITH_SCOPES
from minik8s.node.runtime.engines.engine import EngineContainerSpec
from minik8s.node.runtime.errors import CriCallError, failed_precondition
from minik8s.wire.cri.api_pb2 import Mount, NamespaceMode

_ALLOW_UNCONFINED = (
    "For pods that you trust, use `minik8s up --allow-unconfined-pods`, or "
    "`pytest -o minik8s_allow_unconfined_pods=true`"
)
# In a pod's directory, the kubelet has these files for every container. Programs run without them at their paths.
_NO_VOLUMES = ("etc-hosts", "containers/*/*", "volumes/kubernetes.io~projected/kube-api-access-*")


class Confinement(msgspec.Struct, frozen=True, kw_only=True):
    """What protects the machine from the containers of a node without user namespaces."""

    reason: str  # why the node has none
    remedy: str  # how to allow them
    landlock_version: int  # 0: the kernel cannot confine programs
    allows_unconfined: bool = False
    uid: int = 0  # of the runtime; only root can give a container another user or other groups
    groups: Collection[int] = ()

    def warning(self) -> str:
        """Returns what the user has to know before the first pod."""
        cause = f"{REFUSAL} ({self.reason})"
        only_any = 'only pods of the image "any" run, without volumes'
        if self.landlock_version:
            signals = "" if self.landlock_version >= VERSION_WITH_SCOPES else ", and send signals to your processes"
            effect = f"{only_any}. They cannot open your files, but can reach this machine's ports{signals}"
        elif self.allows_unconfined:
            effect = f"{only_any}. They are unconfined, and can do all that you can"
        else:
            return f"{cause} and no Landlock, so it refuses all pods. {_ALLOW_UNCONFINED}. {self._advice}"
        return f"{cause}, so {effect}. {self._advice}"

    def check_container(self, bundle: EngineContainerSpec, *, is_any: bool) -> None:
        """Raises CriCallError if the container cannot run here."""
        if not is_any:
            raise self.image_refusal(bundle.config.image.image)
        paths = [mount.container_path for mount in bundle.config.mounts if _is_volume(mount, bundle)]
        if paths := paths + [device.container_path for device in bundle.config.devices]:
            raise failed_precondition(f'{REFUSAL}, so it cannot mount the volume at "{paths[0]}". {self._advice}')
        if not self.landlock_version and not self.allows_unconfined:
            raise failed_precondition(self.warning())
        if fields := self._refused_fields(bundle):
            raise failed_precondition(f"{REFUSAL}, so it cannot apply {', '.join(fields)}. {self._advice}")

    def image_refusal(self, image: str) -> CriCallError:
        """Returns the error for an image other than `any`."""
        return failed_precondition(f'{REFUSAL}, so it cannot run the image "{image}". {self._advice}')

    def _refused_fields(self, bundle: EngineContainerSpec) -> list[str]:
        security = bundle.config.linux.security_context
        has_own_ports = security.namespace_options.network != NamespaceMode.NODE
        requests = {
            "capabilities.add": security.capabilities.add_capabilities,
            "hostPort": has_own_ports and any(port.host_port for port in bundle.sandbox.port_mappings),
            "privileged": security.privileged,
            "readOnlyRootFilesystem": security.readonly_rootfs and not self.landlock_version,
            "sysctls": bundle.sandbox.linux.sysctls,
        }
        if self.uid:  # As in a user namespace, the user stands for root.
            requests["runAsUser"] = security.run_as_user.value not in (0, self.uid)
            requests["runAsGroup"] = security.run_as_group.value not in (0, *self.groups)
            requests["fsGroup or supplementalGroups"] = set(security.supplemental_groups) - {0, *self.groups}
        return [field for field, is_requested in requests.items() if is_requested]

    @property
    def _advice(self) -> str:
        return f"To allow namespaces, do this, and restart the cluster: {self.remedy}"


def _is_volume(mount: Mount, bundle: EngineContainerSpec) -> bool:
    source = PurePosixPath(mount.host_path or "/")
    return not any(source.match(f"pods/{bundle.sandbox.metadata.uid}/{pattern}") for pattern in _NO_VOLUMES)
