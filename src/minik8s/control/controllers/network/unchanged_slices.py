"""Leaves the EndpointSlices of a large Service out of its plan if neither they nor their pods have changed. Pure.

A change of one pod then costs the comparison of one slice. Changes are detected by identity: informers replace objects,
and never modify them.
"""

import operator
from collections.abc import Collection, Mapping, Sequence

from minik8s.api.core_v1 import Pod, Service
from minik8s.api.discovery_v1 import EndpointSlice


class UnchangedSliceCache:
    """The slices of a Service with one IP family that a plan has found correct, each with its pods."""

    def __init__(self, service: Service, *, endpoints_max: int) -> None:
        self.service = service
        self._endpoints_max = endpoints_max
        self._zones: Mapping[str, str] = {}
        self._slices: dict[str, tuple[EndpointSlice, list[str], list[Pod]]] = {}  # name → slice, UIDs, pods

    def unsettled_pods_and_slices(
        self, pods: Sequence[Pod], slices: Sequence[EndpointSlice], zones: Mapping[str, str]
    ) -> tuple[list[Pod], list[EndpointSlice]]:
        """Returns the pods and slices that the next plan needs. `zones` has "" for nodes without a zone."""
        if any(self._zones.get(node, zone) != zone for node, zone in zones.items()):
            self._slices.clear()
        self._zones = zones
        left = {pod.metadata.uid: pod for pod in pods}
        before, self._slices, changed = self._slices, {}, []
        for slice_ in slices:
            entry = before.get(slice_.metadata.name)
            if entry and entry[0] is slice_ and all(map(operator.is_, map(left.get, entry[1]), entry[2])):
                self._slices[slice_.metadata.name] = entry
                for uid in entry[1]:
                    del left[uid]
            else:
                changed.append(slice_)
        # The plan fills free places before it adds slices. And it needs one with endpoints, or it adds an empty one.
        room = self._endpoints_max * len(changed) - sum(bool(pod.status and pod.status.podIP) for pod in left.values())
        for number, (slice_, uids, members) in enumerate(sorted(self._slices.values(), key=lambda each: len(each[1]))):
            if number and (room >= 0 or len(uids) >= self._endpoints_max):
                break
            room += self._endpoints_max - len(uids)
            left.update(zip(uids, members, strict=True))
            changed.append(slice_)
            del self._slices[slice_.metadata.name]
        return list(left.values()), changed

    def mark_settled(self, pods: Sequence[Pod], slices: Sequence[EndpointSlice], written: Collection[str]) -> None:
        """Records that a plan for these pods and slices writes only the slices with the names in `written`."""
        by_uid = {pod.metadata.uid: pod for pod in pods}
        for slice_ in slices:
            if slice_.endpoints and slice_.metadata.name not in written:
                targets = [endpoint.targetRef for endpoint in slice_.endpoints]
                uids = [target.uid for target in targets if target and target.uid]
                self._slices[slice_.metadata.name] = slice_, uids, [by_uid[uid] for uid in uids]
