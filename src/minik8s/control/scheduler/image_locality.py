"""The container images on each node, and the scores for pods that use them (plugin ImageLocality).

Pods of one template use the same images, so the scores are cached until the images of a node change.
"""

from collections.abc import Iterable, Mapping

from minik8s.api.core_v1 import Node
from minik8s.kit.data.bounded_cache import BoundedCache

_MIB = 1024 * 1024
# As upstream: the total image size that gives the lowest score, and the size per container that gives the highest.
_WORTH_MIN = 23 * _MIB
_WORTH_MAX = 1000 * _MIB

# The maximum number of cached image combinations. When it is reached, the cache is cleared.
_SORTS_MAX = 64


class NodeImages:
    """The sizes of the images on all nodes, and the scores computed from them."""

    def __init__(self) -> None:
        self._sizes: dict[str, dict[str, int]] = {}  # name → node → bytes
        self._nodes: dict[str, dict[str, int]] = {}  # node → name → bytes
        self._scores: BoundedCache[tuple[tuple[str, ...], int], Mapping[str, int]] = BoundedCache(_SORTS_MAX)

    def set_node(self, node: Node) -> None:
        """Updates the images of a node that was added or changed."""
        place = node.metadata.name
        images = (node.status and node.status.images) or ()
        sizes = {name: image.sizeBytes or 0 for image in images for name in image.names or ()}
        if self._nodes.get(place) == sizes:
            return
        self.delete_node(place)
        self._nodes[place] = sizes
        for name, size in sizes.items():
            self._sizes.setdefault(name, {})[place] = size

    def delete_node(self, place: str) -> None:
        """Removes a deleted node."""
        self._scores.clear()
        for name in self._nodes.pop(place, ()):
            del self._sizes[name][place]
            if not self._sizes[name]:
                del self._sizes[name]

    def node_scores(self, names: tuple[str, ...], containers: int) -> Mapping[str, int]:
        """Returns a score from 1 to 100 for each node with some of the images `names`; empty if all nodes are equal."""
        key = names, containers
        scores_by_node = self._scores.get(key)
        if scores_by_node is None:
            scores_by_node = self._scores.put(key, self._compute_scores(names, containers))
        return scores_by_node

    def _compute_scores(self, names: Iterable[str], containers: int) -> Mapping[str, int]:
        worth: dict[str, int] = {}
        for name in names:
            sizes = self._sizes.get(name, {})
            # As upstream: an image that few nodes have counts less, so that its pods are not all scheduled there.
            spread = len(sizes) / len(self._nodes) if sizes else 0.0
            for place, size in sizes.items():
                worth[place] = worth.get(place, 0) + int(size * spread)
        most = _WORTH_MAX * containers
        scores = {
            place: 100 * (min(max(value, _WORTH_MIN), most) - _WORTH_MIN) // (most - _WORTH_MIN)
            for place, value in worth.items()
        }
        scores = {place: score for place, score in scores.items() if score}
        is_alike = len(scores) == len(self._nodes) and len(set(scores.values())) == 1
        return {} if is_alike else scores
