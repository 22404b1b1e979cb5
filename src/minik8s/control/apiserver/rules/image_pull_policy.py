"""The default imagePullPolicy, which depends on the tag of the image."""

from minik8s.api.documents import Document
from minik8s.api.syntax import image_names
from minik8s.kit.data.bounded_cache import cached_for_short_texts


def default_pull_policy(owner: Document, image: str, field: str = "imagePullPolicy") -> None:
    """Sets the pull policy, as kube-apiserver: Always for an image without a tag or with `latest`."""
    if not owner.get(field):
        owner[field] = _pull_policy_for_image(image)


@cached_for_short_texts(1024)
def _pull_policy_for_image(image: str) -> str:
    try:
        digest = image_names.parse(image).digest
    except ValueError:
        return "IfNotPresent"  # An invalid reference: the kubelet will report it.
    tag = image_names.split_tag(image)[1] or ("" if digest else "latest")  # A digest always identifies the same image.
    return "Always" if tag == "latest" else "IfNotPresent"
