"""The lists that are the whole content of a kind, and that clients read as null if they are empty. Pure.

Upstream stores protobuf, which has no empty lists. So admission sees `rules: []` if the request has that, and null if
it has no rules, but whoever reads the role gets null in both cases. The store can also have [] from an earlier release.
"""

from typing import NamedTuple

from minik8s.api.documents import Document


class _NullLists(NamedTuple):
    """The lists of one kind. No other list in its objects has one of their names."""

    kind: str
    api_version: str
    names: tuple[str, ...]
    is_in_spec: bool = False

    @property
    def model_name(self) -> str:
        return f"{self.kind}Spec" if self.is_in_spec else self.kind

    @property
    def json_start(self) -> bytes:
        """How the JSON of an object of this kind begins in the store."""
        return f'{{"kind":"{self.kind}","apiVersion":"{self.api_version}"'.encode()


_KINDS = (
    _NullLists("EndpointSlice", "discovery.k8s.io/v1", ("endpoints", "ports")),
    _NullLists("ClusterRole", "rbac.authorization.k8s.io/v1", ("rules",)),
    _NullLists("Role", "rbac.authorization.k8s.io/v1", ("rules",)),
    _NullLists("CSINode", "storage.k8s.io/v1", ("drivers",), is_in_spec=True),
    _NullLists("LimitRange", "v1", ("limits",), is_in_spec=True),
)
_BY_TYPE = {(lists.api_version, lists.kind): lists for lists in _KINDS}
_BY_JSON_START = {lists.json_start: lists for lists in _KINDS}
_JSON_STARTS = tuple(_BY_JSON_START)


def names_in_model(model: type) -> tuple[str, ...]:
    """Returns those fields of a built-in model that are such lists."""
    return next((lists.names for lists in _KINDS if lists.model_name == model.__name__), ())


def as_read(document: Document) -> Document:
    """Returns an object as clients will read it. The result shares its metadata with the argument."""
    lists = _BY_TYPE.get((document.get("apiVersion", ""), document.get("kind", "")))
    if lists is None:
        return document
    owner = document["spec"] if lists.is_in_spec else document
    changed = owner | {name: None for name in lists.names if not owner.get(name)}
    return document | {"spec": changed} if lists.is_in_spec else changed


def from_store(value: bytes) -> bytes:
    """Returns the JSON of an object with null for these lists, if they are empty."""
    if lists := _find_lists(value):
        for name in map(str.encode, lists.names):
            null_field = b'"%b":null' % name
            if b'"%b":[' % name in value:
                value = value.replace(b'"%b":[]' % name, null_field)
            elif not lists.is_in_spec and null_field not in value:  # Releases up to 0.7.0 stored roles without rules.
                value = _with_last_field(value, null_field)
    return value


def _with_last_field(value: bytes, field: bytes) -> bytes:
    """Adds a field such as `"rules":null` at the end of a JSON object."""
    closing_brace = value.rindex(b"}")
    return b"%b,%b%b" % (value[:closing_brace], field, value[closing_brace:])


def _find_lists(value: bytes) -> _NullLists | None:
    if not value.startswith(_JSON_STARTS):  # Every read and write comes here, so other kinds cost only one call.
        return None
    return next(lists for start, lists in _BY_JSON_START.items() if value.startswith(start))
