"""The types in the comments of the page's JavaScript hold."""

import shutil
import subprocess
from pathlib import Path

import pytest


@pytest.mark.long
def test_the_javascript_of_the_page_has_no_type_errors() -> None:
    compiler = shutil.which("tsc")
    if not compiler:
        pytest.skip("needs tsc")
    done = subprocess.run([compiler, "-p", Path(__file__).parent], stdout=subprocess.PIPE, text=True)
    assert done.stdout == "" and done.returncode == 0
