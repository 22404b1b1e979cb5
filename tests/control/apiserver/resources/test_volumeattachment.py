"""VolumeAttachments: which volume, which node, who attaches it."""

from tests.control.apiserver.resources.kinds import META, NAME, places, validation_errors

SUBDOMAIN = (
    "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', and must start and "
    "end with an alphanumeric character (e.g. 'example.com', regex used for validation is "
    "'[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*')"
)


def test_validation_errors_match_upstream():
    assert validation_errors("VolumeAttachment", {"metadata": NAME}) == [
        "spec.attacher: Required value",
        "spec.source: Required value: must specify exactly one of inlineVolumeSpec and persistentVolumeName",
        f'spec.nodeName: Invalid value: "": {SUBDOMAIN}',
    ]


def test_invalid_fields_are_rejected():
    assert places(
        validation_errors(
            "VolumeAttachment", META | {"spec": {"attacher": "A_", "nodeName": "N", "source": {"inlineVolumeSpec": {}}}}
        )
    ) == [
        "spec.attacher",
        *(f"spec.source.inlineVolumeSpec{place}" for place in (".csi", ".accessModes", "")),
        "spec.nodeName",
    ]
