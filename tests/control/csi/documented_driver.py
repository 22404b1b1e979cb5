"""The objects of a CSI driver from the manual, and the controllers that bind its volumes."""

from pathlib import Path

import yaml

from minik8s.control.controllers.volumes.claim_binder import ClaimBinder
from minik8s.control.controllers.volumes.storage_protection import ClaimProtectionController, VolumeProtectionController
from minik8s.control.controllers.volumes.volume_binder import VolumeBinder

BINDERS = (ClaimBinder, VolumeBinder, ClaimProtectionController, VolumeProtectionController)
DOCS = Path(__file__).parents[3] / "docs"


def documented(number=1):
    """The objects of a driver, as people are told to make them."""
    pages = (DOCS / "storage.md").read_text() + (DOCS / "reference/storage.md").read_text()
    return yaml.safe_load_all(pages.split("```yaml\n")[number].split("```")[0])
