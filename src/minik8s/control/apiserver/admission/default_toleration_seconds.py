"""The admission plugin DefaultTolerationSeconds: by default, pods stay on a failed node for five minutes."""

from minik8s.api.documents import Document
from minik8s.control.apiserver.request.admission import AdmissionAttributes, AdmissionPlugin

TOLERATION_S = 300


class DefaultTolerationSeconds(AdmissionPlugin):
    """Adds tolerations with a time limit for the taints not-ready and unreachable."""

    on_create = on_update = ("pods",)

    def __init__(self, *, not_ready_s: int = TOLERATION_S, unreachable_s: int = TOLERATION_S) -> None:
        self._seconds = {"node.kubernetes.io/not-ready": not_ready_s, "node.kubernetes.io/unreachable": unreachable_s}

    async def mutate(self, document: Document, attributes: AdmissionAttributes) -> None:
        """Runs on create and update, as in kube-apiserver."""
        tolerations = document.get("spec", {}).get("tolerations", [])
        missing = [taint for taint in self._seconds if not any(_tolerates_taint(item, taint) for item in tolerations)]
        if missing:
            document.setdefault("spec", {})["tolerations"] = tolerations + [
                {"key": taint, "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": self._seconds[taint]}
                for taint in missing
            ]


def _tolerates_taint(toleration: Document, taint: str) -> bool:
    return toleration.get("key", "") in (taint, "") and toleration.get("effect", "") in ("NoExecute", "")
