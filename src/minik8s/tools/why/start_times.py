"""Says until when a complaint can be the ordinary start of a container or a controller's work. Pure.

The answer for one object names the complaint at once. A `survey` calls it a problem only after that time.
"""

from datetime import datetime

import msgspec

from minik8s.api.documents import Document
from minik8s.tools.why.diagnosis import Diagnosis

START_S = 60


def while_starting(diagnosis: Diagnosis, since: str | None, container: Document | None = None) -> Diagnosis:
    """Returns the answer for something that has begun at `since`. The probes of a container can allow it more time."""
    allowed_s = START_S + ((container or {}).get("readinessProbe") or {}).get("initialDelaySeconds", 0)
    if probe := (container or {}).get("startupProbe"):
        allowed_s += probe.get("initialDelaySeconds", 0)
        allowed_s += probe.get("periodSeconds", 10) * probe.get("failureThreshold", 3)
    return msgspec.structs.replace(diagnosis, starting_until_s=whole_seconds(since or "") + allowed_s)


def whole_seconds(timestamp: str) -> int:
    """Returns the seconds since the epoch; 0 for a missing or invalid time."""
    try:
        return int(datetime.fromisoformat(timestamp).timestamp())
    except ValueError:
        return 0
