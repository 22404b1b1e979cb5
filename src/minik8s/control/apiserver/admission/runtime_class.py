"""The admission plugin RuntimeClass: sets overhead, node selector and tolerations of pods from their RuntimeClass."""

from minik8s.api.documents import Document
from minik8s.control.apiserver.request.admission import AdmissionAttributes, AdmissionPlugin

_MISMATCH = "pod rejected: Pod's Overhead doesn't match RuntimeClass's defined Overhead"


class RuntimeClass(AdmissionPlugin):
    """Copies the overhead and scheduling constraints of the RuntimeClass to new pods."""

    on_create = ("pods",)

    async def mutate(self, document: Document, attributes: AdmissionAttributes) -> None:
        """Raises StatusError Forbidden if the class does not exist, or conflicts with the pod."""
        spec = document.setdefault("spec", {})
        runtime_class = await _get_runtime_class(spec, attributes)
        overhead = (runtime_class.get("overhead") or {}).get("podFixed")
        if overhead is not None:
            if spec.get("overhead", overhead) != overhead:
                raise attributes.forbidden_error(_MISMATCH)
            spec["overhead"] = dict(overhead)
        scheduling = runtime_class.get("scheduling") or {}
        own = spec.get("nodeSelector", {})
        for key, value in scheduling.get("nodeSelector", {}).items():
            if own.get(key, value) != value:
                raise attributes.forbidden_error(
                    f"conflict: runtimeClass.scheduling.nodeSelector[{key}] = {value}; "
                    f"pod.spec.nodeSelector[{key}] = {own[key]}"
                )
        if scheduling.get("nodeSelector"):
            spec["nodeSelector"] = own | scheduling["nodeSelector"]
        if missing := [each for each in scheduling.get("tolerations", ()) if each not in spec.get("tolerations", [])]:
            spec["tolerations"] = spec.get("tolerations", []) + missing

    async def validate(self, document: Document, attributes: AdmissionAttributes) -> None:
        """Checks that no other plugin or webhook has changed the overhead."""
        spec = document.get("spec", {})
        overhead = ((await _get_runtime_class(spec, attributes)).get("overhead") or {}).get("podFixed")
        if overhead is not None and spec.get("overhead") != overhead:
            raise attributes.forbidden_error(_MISMATCH)
        if overhead is None and "overhead" in spec:
            raise attributes.forbidden_error(
                "pod rejected: Pod Overhead set without corresponding RuntimeClass defined Overhead"
            )


async def _get_runtime_class(spec: Document, attributes: AdmissionAttributes) -> Document:
    name = spec.get("runtimeClassName")
    if not name:
        return {}
    runtime_class = await attributes.reader.cached("runtimeclasses", "", name)
    if runtime_class is None:
        raise attributes.forbidden_error(f'pod rejected: RuntimeClass "{name}" not found')
    return runtime_class
