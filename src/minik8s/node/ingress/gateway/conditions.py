"""Verdicts on Gateway API objects, from which their conditions are made. Pure."""

import msgspec

from minik8s.node.ingress.gateway.kinds import Condition


class ConditionReason(msgspec.Struct, frozen=True):
    """The reason for the status of a condition, as the Gateway API names it, and a message for people."""

    is_true: bool
    reason: str
    message: str = ""

    def to_condition(self, type_: str, generation: int | None) -> Condition:
        """Returns the condition of this type, for a generation of the object."""
        return Condition(
            type=type_,
            status=str(self.is_true),
            reason=self.reason,
            message=self.message,
            observedGeneration=generation or 0,
        )
