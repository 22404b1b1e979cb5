"""Selects the Ingresses that this controller serves. Pure.

As ingress-nginx: by spec.ingressClassName, else by the older annotation, else by the default IngressClass.
"""

from collections.abc import Iterable

import msgspec

from minik8s.api.ingress_annotations import PREFIX
from minik8s.api.ingress_controller import CLASS_ANNOTATION, served_class_names
from minik8s.api.networking_v1 import Ingress, IngressClass


def served_ingresses(ingresses: Iterable[Ingress], classes: Iterable[IngressClass]) -> list[Ingress]:
    """Returns the Ingresses to serve, the oldest first: if two conflict, the older one applies.

    Canaries come last. Their annotations are ignored, and they must not get all requests of their main Ingress.
    """
    names = served_class_names(map(msgspec.to_builtins, classes))
    served = [ingress for ingress in ingresses if _ingress_class_name(ingress) in names]
    return sorted(served, key=_precedence)


def _ingress_class_name(ingress: Ingress) -> str:
    named = ingress.spec.ingressClassName
    return named or (ingress.metadata.annotations or {}).get(CLASS_ANNOTATION, "")


def _precedence(ingress: Ingress) -> tuple[bool, str, str, str]:
    meta = ingress.metadata
    is_canary = (meta.annotations or {}).get(f"{PREFIX}canary", "").lower() == "true"
    return is_canary, str(meta.creationTimestamp or ""), meta.namespace, meta.name
