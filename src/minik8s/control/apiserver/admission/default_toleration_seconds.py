"""The admission plugin DefaultTolerationSeconds: by default, pods stay on a failed node for five minutes."""

from minik8s.api.documents import Document
from minik8s.control.apiserver.request.admission import AdmissionAttributes, AdmissionPlugin

_SECONDS = 300
_TAINTS = ("node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable")


class DefaultTolerationSeconds(AdmissionPlugin):
    """Adds tolerations of 300 seconds for the taints not-ready and unreachable."""

    on_create = on_update = ("pods",)

    async def mutate(self, document: Document, attributes: AdmissionAttributes) -> None:
        """Runs on create and update, as in kube-apiserver."""
        tolerations = document.get("spec", {}).get("tolerations", [])
        missing = [taint for taint in _TAINTS if not any(_tolerates_taint(item, taint) for item in tolerations)]
        if missing:
            document.setdefault("spec", {})["tolerations"] = tolerations + [
                {"key": taint, "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": _SECONDS}
                for taint in missing
            ]


def _tolerates_taint(toleration: Document, taint: str) -> bool:
    return toleration.get("key", "") in (taint, "") and toleration.get("effect", "") in ("NoExecute", "")
