"""What `minik8s why` says about the namespace of a failed test."""

from pathlib import Path

from minik8s.client.blocking.errors import CommandError
from minik8s.cluster.directory.cluster import Cluster
from minik8s.tools.ui.object_checks import admin_settings, take_survey
from minik8s.tools.why.surveys.survey import Survey, without_causes
from minik8s.tools.why.surveys.survey_output import format_survey_text

_OWN_IMAGES = (
    "A test cluster has its own images, and `minik8s image load` does not reach it. "
    "Call minik8s.load_image(…) or minik8s.build_image(…) in the test or in a fixture."
)


def describe_problems(cluster: Cluster, directory: Path, namespace: str) -> str:
    """Return the answer; "" if it has found nothing, which explains no failure."""
    try:
        survey = take_survey(admin_settings(cluster, directory), directory, namespace)
    except CommandError as error:
        return f"the objects cannot be checked: {error.printed_text()}"
    return "" if survey.is_healthy else format_problems(without_causes(survey) if cluster.is_copy else survey)


def format_problems(survey: Survey) -> str:
    """Return the text of `minik8s why`, and what a test does in place of its commands for images."""
    origins = [entry.nearest.origin for entry in survey.problems]
    lacks_image = any(origin and origin[0] == "images" for origin in origins)
    return format_survey_text(survey) + (f"\n\n{_OWN_IMAGES}" if lacks_image else "")
