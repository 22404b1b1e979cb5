"""The small Kubebuilder project with which installations are tested."""

import sys
from pathlib import Path

ROOT = Path(__file__).with_name("project")
MANIFESTS, SAMPLES = ROOT / "config/default", ROOT / "config/samples"
PROGRAM = (sys.executable, "-S", str(ROOT / "bin/manager"))
