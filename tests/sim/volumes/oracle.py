"""What users expect of their claims. It knows what pods have read and written, and the events, but not the kubelet."""

from collections.abc import Collection
from dataclasses import dataclass, field
from pathlib import Path

from tests.sim.volumes.machine import Claim, Machine, Writer

FILE = "rows"
_FOR_ONE_NODE = ("ReadWriteOnce", "ReadWriteOncePod")


def read(directory: Path | None) -> str:
    return (directory / FILE).read_text() if directory and (directory / FILE).exists() else ""


def _ask_to_share(claim: Claim, other: Claim) -> bool:
    allow_several = all({each.mode, *each.other_modes}.difference(_FOR_ONE_NODE) for each in (claim, other))
    return allow_several and not (claim.mode in _FOR_ONE_NODE and other.mode in _FOR_ONE_NODE)


@dataclass
class _Place:
    """A directory that the current release has given to a volume."""

    directory: Path
    nodes: set[str]  # one of them has mounted it last
    is_per_node: bool


@dataclass
class Oracle:
    """Judges what happens under the current release, and only remembers what happens under earlier ones."""

    machine: Machine
    last_writes: dict[Claim, tuple[Path, str]] = field(default_factory=dict)
    authors: dict[str, Claim] = field(default_factory=dict)  # by what was written
    places: dict[tuple[str, Path], list[_Place]] = field(default_factory=dict)  # by the name and path of a volume
    claims: list[Claim] = field(default_factory=list)  # also the deleted ones
    claim_of_pod: dict[str, Claim] = field(default_factory=dict)

    def mounted(self, writer: Writer, directory: Path) -> None:
        """Checks the directory of a pod, whatever the events say."""
        claim = writer.claim
        is_first = writer.uid not in self.claim_of_pod
        self.claim_of_pod[writer.uid] = claim
        if claim.release != "current" or claim.path.exists():
            return
        if any(
            other.release != "current" and (other.name, other.path) == (claim.name, claim.path) for other in self.claims
        ):
            return  # It finds what its namesake of an earlier release has left.
        places = self.places.setdefault((claim.name, claim.path), [])
        is_per_node = claim.is_on_linux and all(place.is_per_node for place in places)
        usable = [place for place in places if writer.node in place.nodes or not is_per_node]
        if not usable:
            self._check_first_mount(writer, directory)
            places.append(_Place(directory, {writer.node}, is_per_node))
            return
        place = next((place for place in usable if place.directory == directory), None)
        assert place, f"{writer.uid} gets {directory}, and not the files of its volume"
        place.nodes = {writer.node} if is_first else {writer.node, *place.nodes}

    def started(self, writer: Writer, *, read_before_upgrade: str, earlier: Collection[Writer]) -> None:
        """`earlier` are the pods that ran before its kubelet was paused, which may have become outdated since."""
        if self.machine.release != "current":
            return
        self._check_outdated_neighbors(writer, earlier)
        text = read(writer.directory)
        assert read_before_upgrade in ("", text), f"the upgrade has changed what {writer.name} reads"
        if (author := self.authors.get(text)) and author is not writer.claim:
            self._check_sharing(writer.claim, author)
        _, expected = self.last_writes.get(writer.claim, (None, text))
        if text != expected and not writer.claim.is_on_linux:
            is_told = self._has_event(writer.claim, "HostPathDiverged", "HostPathHidden", "HostPathOnOtherNodes")
            # An earlier release can leave several copies. But an empty one is no choice if no other claim had the path.
            has_choice = bool(text) or self._has_neighbor(writer.claim)
            is_excused = is_told and has_choice and writer.claim.release != "current"
            assert is_excused, f"{writer.name} reads {text!r} instead of the last write {expected!r}"

    def wrote(self, writer: Writer, text: str) -> None:
        assert writer.directory is not None
        self.authors[text] = writer.claim
        self.last_writes[writer.claim] = writer.directory, text
        for claim, (directory, expected) in list(self.last_writes.items()):
            if read(directory) != expected:
                self._check_sharing(writer.claim, claim)
                del self.last_writes[claim]

    def _check_first_mount(self, writer: Writer, directory: Path) -> None:
        claim = writer.claim
        for (name, path), places in self.places.items():
            other = self.machine.claims.get(name)
            for place in list(places):
                if not (place.directory.is_relative_to(directory) or directory.is_relative_to(place.directory)):
                    continue
                if other and other.path == path and not other.is_released:
                    is_allowed = other is not claim and (writer.node in place.nodes or _ask_to_share(claim, other))
                    assert is_allowed, f"{claim.name} shares the files of {name} unasked"
                elif place.directory == directory:
                    places.remove(place)
                    self.last_writes.pop(other, None)

    def _check_outdated_neighbors(self, writer: Writer, earlier: Collection[Writer]) -> None:
        for other in self.machine.writers:
            if other in earlier or writer.is_read_only or other.is_read_only:
                continue
            is_beside = other is not writer and other.is_running and other.directory == writer.directory
            if is_beside and other.claim is writer.claim and writer.claim.mode in _FOR_ONE_NODE:
                # A kubelet that is cut off cannot know that one of its own two pods is outdated.
                states = {each.known_state if other.node == writer.node else each.state for each in (writer, other)}
                assert states == {"living"}, f"{writer.name} writes beside {other.name}, and one of them is outdated"

    def _check_sharing(self, claim: Claim, other: Claim) -> None:
        if self.machine.release != "current" or other not in self.machine.claims.values() or other.is_released:
            return
        is_new = claim.release == other.release == "current"
        reasons = ["HostPathShared"] if is_new else ["HostPathShared", "HostPathMayBeShared"]
        is_told = self._has_event(claim, *reasons, naming=other) or self._has_event(other, *reasons, naming=claim)
        assert is_told, f"{claim.name} and {other.name} share files without an event"

    def _has_neighbor(self, claim: Claim) -> bool:
        paths = [other.path for other in self.claims if other is not claim]
        return any(path.is_relative_to(claim.path) or claim.path.is_relative_to(path) for path in paths)

    def _has_event(self, claim: Claim, *reasons: str, naming: Claim | None = None) -> bool:
        name = f'volume "{naming.name}"' if naming else ""
        return any(
            self.claim_of_pod.get(pod) is claim and reason in reasons and name in message
            for pod, reason, message in self.machine.events
        )
