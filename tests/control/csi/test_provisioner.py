"""What a provisioner takes from a driver, and what not."""

import pytest

from minik8s.control.csi.provisioner import created_volume_mismatch_reason
from minik8s.wire.csi import csi_pb2 as csi

COPY = {"volume": {"volume_id": "v"}}


@pytest.mark.parametrize(
    ("asked", "made", "why"),
    [
        ({}, {"capacity_bytes": 8}, ""),
        ({}, {"capacity_bytes": 0}, ""),
        ({}, {"capacity_bytes": 7}, "created volume capacity 7 less than requested capacity 8"),
        ({"volume_content_source": COPY}, {"content_source": COPY}, ""),
        ({"volume_content_source": COPY}, {}, "volume content source missing"),
    ],
)
def test_provisioned_volume_must_match_the_request(asked, made, why):
    request = csi.CreateVolumeRequest(capacity_range={"required_bytes": 8}, **asked)
    assert created_volume_mismatch_reason(request, csi.Volume(**made)) == why
