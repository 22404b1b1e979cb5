"""The class of a volume may be named by an annotation."""

import pytest

from tests.control.apiserver.resources.kinds import KINDS, created
from tests.control.apiserver.seeds import seed

CLASS = "volume.beta.kubernetes.io/storage-class"


@pytest.mark.parametrize("kind", ["PersistentVolume", "PersistentVolumeClaim"])
def test_storage_class_column_shows_the_class_from_the_legacy_annotation(kind):
    document = created(kind, seed(kind))
    document["metadata"] = {"name": "x", "annotations": {CLASS: "old"}}
    names = [column.name for column in KINDS[kind].columns]
    assert KINDS[kind].table_row(document, 0.0)[names.index("StorageClass")] == "old"
