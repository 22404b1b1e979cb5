"""The limits of decoded documents, which are the same for JSON and YAML, and for bodies, patches and manifests."""

DEPTH_MAX = 200  # of nested objects and lists; well below Python's recursion limit
ALIASED_BYTES_MAX = 3 * 1024 * 1024  # what YAML's aliases may add to a small text: as much as a request may have
_CONTAINERS = (dict, list)


class NestedTooDeeply(ValueError):
    """A document has more levels of objects and lists than its limit allows."""

    def __init__(self, message: str = "exceeded max depth") -> None:
        super().__init__(message)


def exceeds_max_depth(tree: object, depth_max: int) -> bool:
    """Whether objects and lists are nested deeper than `depth_max`."""
    return depth_of(tree) > depth_max


def count_containers(tree: object) -> int:
    """Returns the number of objects and lists in a tree."""
    count = 0
    level = [tree]
    while containers := [node for node in level if isinstance(node, _CONTAINERS)]:
        count += len(containers)
        level = []
        for container in filter(None, containers):
            level += container.values() if isinstance(container, dict) else container
    return count


def depth_of(tree: object) -> int:
    """Returns the number of levels of objects and lists that are not empty. It works for any depth."""
    depth = 0
    level = [tree]
    while containers := [node for node in level if node and isinstance(node, _CONTAINERS)]:
        depth += 1
        level = []
        for container in containers:
            level += container.values() if isinstance(container, dict) else container
    return depth
