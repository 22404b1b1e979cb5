"""The table of the causes for which a node does not get an image, and of their remedies. Pure.

`images` finds the facts. Only this module words them.
"""

import shlex
from collections.abc import Sequence
from enum import Enum

import msgspec

from minik8s.tools.why.answers.causes import Wording
from minik8s.tools.why.answers.diagnosis import Diagnosis, ShellCommand
from minik8s.tools.why.objects.previous_revision import UNDO_ADVICE

_NEVER = "the image {image} is not on the node, and {policy_field} Never forbids pulling it"
_NOT_PULLED = "the image {image} cannot be pulled{error_note}"
_LOAD = "minik8s image load {image_argument}"
_CHECK = "Check that the image {image} exists{access_advice}."
_REACH = ", and that nodes can reach its registry"
_CHECK_LOGIN = ", and that the user and password in imagePullSecrets may pull it"
_ADD_LOGIN = (
    ". If it is private, run `kubectl -n {namespace} create secret docker-registry NAME --docker-server={registry} "
    "--docker-username=USER --docker-password=PASSWORD`, and add that Secret to imagePullSecrets"
)
_ALWAYS = "the {policy_field} Always, the default for the tag latest, pulls even an image that is loaded"


class ImageFault(Enum):
    """Why a container has no image."""

    # The kubelet does not try to pull it.
    NEVER_PULLED = Wording(_NEVER, assumption="a registry has the image")
    NOT_LOADED = Wording(_NEVER + "{namesake_note}", advice=f"Load it: {_LOAD}")
    INVALID_NAME = Wording("{image!r} is not a valid image name", assumption="you mean {meant_image}")

    # The pull fails.
    FAILED_PULL = Wording(_NOT_PULLED)  # a symptom, which the pod's imagePullSecrets explain
    UNKNOWN_CA = Wording(
        _NOT_PULLED,
        advice="Save the certificate of the registry's CA as ~/.config/minik8s/certs.d/{registry}/ca.crt. "
        "The next pull uses it.",
    )
    UNUSED_SECRET = Wording(
        _NOT_PULLED + ". The pod does not use the Secret {secret}", assumption="this Secret is for the image's registry"
    )
    MISSPELLED = Wording(_NOT_PULLED, assumption="you mean {meant_image}")
    NEW_IN_REVISION = Wording(_NOT_PULLED, advice=UNDO_ADVICE)
    NEW_AND_ALWAYS_PULLED = Wording(
        _NOT_PULLED, advice=f"{UNDO_ADVICE} If you have loaded the image, set IfNotPresent instead: {_ALWAYS}."
    )
    ALWAYS_PULLED = Wording(
        _NOT_PULLED + "{secrets_note}{namesake_note}",
        advice=f"A loaded image needs IfNotPresent, because {_ALWAYS}. To load it, run `{_LOAD}`. If it should come "
        "from a registry instead, check its name{access_advice}.",
        assumption="you have loaded the image, and it should run without a pull",
    )
    PULLED_AGAIN = Wording(
        _NOT_PULLED + "{secrets_note}. A node has this image, but the {policy_field} Always, "
        "the default for the tag latest, pulls it again",
        assumption="the image on the nodes is the right one",
    )
    UNAVAILABLE = Wording(_NOT_PULLED + "{secrets_note}{namesake_note}", advice=_CHECK)
    UNAVAILABLE_IN_MINIK8S = Wording(
        _NOT_PULLED + "{secrets_note}{namesake_note}",
        advice=f"{_CHECK} If you have built it on this machine, load it: {_LOAD}",
    )


class ImageFact(msgspec.Struct, frozen=True):
    """What is wrong with an image. A check sets the fields that the row of its fault refers to."""

    fault: ImageFault
    image: str
    fix: ShellCommand | None = None
    error: str = ""  # the root cause in the message of the runtime
    meant_image: str = ""
    registry: str = ""
    namespace: str = ""
    secret: str = ""
    policy_field: str = "imagePullPolicy"
    is_denied: bool = False  # Docker Hub also denies access to an image that does not exist.
    has_secrets: bool = False  # whether the pod has imagePullSecrets
    namesakes: Sequence[str] = ()  # the images of the nodes that only differ in their tag or registry

    def diagnosis(self) -> Diagnosis:
        """Returns the answer for this fact."""
        return self.fault.value.word(
            self,
            self.fix,
            image_argument=shlex.quote(self.image),
            error_note=f": {self.error}" if self.error else "",
            secrets_note=". The pod has no imagePullSecrets" if self.is_denied and not self.has_secrets else "",
            access_advice=self._access_advice(),
            namesake_note=f". Nodes have {', '.join(self.namesakes[:3])}" if self.namesakes else "",
        )

    def _access_advice(self) -> str:
        if not self.is_denied:
            return _REACH
        return _CHECK_LOGIN if self.has_secrets else _ADD_LOGIN.format(namespace=self.namespace, registry=self.registry)
