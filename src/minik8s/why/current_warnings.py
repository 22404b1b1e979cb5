"""Keeps `minik8s why` from calling an object healthy beside a current warning about it. Pure.

A warning is *current* if it was seen in the last five minutes, and nothing has happened to the object since: no normal
event, no change of a condition, and no write. The page of `minik8s ui` has the same rule (`story.js`).
"""

from datetime import datetime

from minik8s.api.documents import Document
from minik8s.why.cluster_objects import ClusterObjects, display_name
from minik8s.why.conditions import conditions_of
from minik8s.why.diagnosis import Diagnosis, unknown_diagnosis
from minik8s.why.event_log import event_messages, events_of, last_seen

_CURRENT_S = 300  # Kubernetes writes a lasting warning at least this often.
_FIRST_UNPRIVILEGED_PORT = 1024


def diagnose_warnings(document: Document, objects: ClusterObjects, now_s: float | None) -> Diagnosis | None:
    """Returns the answer for an object that has passed its checks, but has a current warning."""
    if unserved := _diagnose_unserved_port(document, objects):
        return unserved
    events = events_of(document, objects)
    warning = next((event for event in events if event.get("type") == "Warning"), None)
    if warning is None:
        return None
    changes = [last_seen(event) for event in events if event.get("type") != "Warning"]
    changes += [str(condition.get("lastTransitionTime")) for condition in conditions_of(document.get("status"))]
    changes += [entry.get("time") or "" for entry in document["metadata"].get("managedFields") or ()]
    seen_s = _whole_seconds(last_seen(warning))
    if any(_whole_seconds(change) >= seen_s for change in changes) or (now_s and now_s - seen_s > _CURRENT_S):
        return None
    return unknown_diagnosis(f"{display_name(document)} passes the checks, but has the warning {warning.get('reason')}")


def _diagnose_unserved_port(service: Document, objects: ClusterObjects) -> Diagnosis | None:
    """The proxy warns only once of a port that it can never serve. That holds as long as the Service has the port."""
    if (service["apiVersion"], service["kind"]) != ("v1", "Service"):
        return None
    for message in event_messages(service, objects, "FailedToServe"):
        for port in service["spec"].get("ports") or ():
            number, protocol = port["port"], port.get("protocol", "TCP")
            address = f"{service['spec'].get('clusterIP')}:{number}/{protocol}"
            if address in message and (number < _FIRST_UNPRIVILEGED_PORT or protocol == "SCTP"):
                why = f"{display_name(service)} is not served to the programs of this machine at {message}"
                return Diagnosis(why, advice=f"Change the port {number}/{protocol} of the Service.")
    return None


def _whole_seconds(timestamp: str) -> int:
    """Returns 0 for a missing or invalid time."""
    try:
        return int(datetime.fromisoformat(timestamp).timestamp())
    except ValueError:
        return 0
