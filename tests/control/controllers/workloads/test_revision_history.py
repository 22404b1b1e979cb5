"""What a ControllerRevision holds."""

import msgspec

from minik8s.control.controllers.workloads.revision_history import template_restore_patch
from tests.control.controllers.factories import daemonset


def test_controller_revision_data_is_serialized_with_sorted_keys():
    spec = {"restartPolicy": "Always", "containers": [{"name": "c", "image": "i"}]}
    owner = daemonset(template={"spec": spec, "metadata": {"labels": {"b": "1", "a": "2"}}})
    assert msgspec.json.encode(template_restore_patch(owner)) == (
        b'{"spec":{"template":{"$patch":"replace","metadata":{"labels":{"a":"2","b":"1"}},'
        b'"spec":{"containers":[{"image":"i","name":"c"}],"restartPolicy":"Always"}}}}'
    )
