"""Creates and deletes objects that record unique values: an IPAddress for each IP address of a Service.

This happens in the transaction of the object that holds the value, so one never exists without the other. The names of
these objects are unique, so no value can be recorded twice. Called by `pipeline` and `guaranteed_update`.
"""

import random
from collections.abc import Iterable

from minik8s.control.apiserver.resource import ClusterUniqueValue
from minik8s.control.apiserver.storage.stored_object import object_key
from minik8s.control.apiserver.storage.transactions import RelatedObjectWrite
from minik8s.control.apiserver.writes import metadata
from minik8s.kit.data.json_tree import deep_copy


def ip_address_objects_to_create(
    claims: Iterable[ClusterUniqueValue], *, now: str, rng: random.Random
) -> list[RelatedObjectWrite]:
    """Returns the objects to create for new unique values."""
    writes = []
    for claim in claims:
        if claim.record:
            resource, template = claim.record
            document = deep_copy(template)
            metadata.set_creation_metadata(resource, document, now=now, rng=rng)
            key = object_key(resource, "", document["metadata"]["name"])
            writes.append(RelatedObjectWrite(key, revision=0, document=document, claim=claim.name))
    return writes


def ip_address_keys_to_delete(claims: Iterable[ClusterUniqueValue]) -> list[bytes]:
    """Returns the keys of the objects to delete for unique values that are freed."""
    records = [claim.record for claim in claims if claim.record]
    return [object_key(resource, "", document["metadata"]["name"]) for resource, document in records]
