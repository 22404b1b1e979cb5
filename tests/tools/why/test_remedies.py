"""No situation ends with advice that nobody has followed, unless that advice names no change."""

from tests.tools.why.broken_manifests import MISTAKES, OF_NODES
from tests.tools.why.manifests import ADVICE, FOLLOW
from tests.tools.why.real_programs import MORE_WITH_PROGRAMS, WITH_PROGRAMS
from tests.tools.why.remedies_of_addresses import OF_API_ACCESS, OF_NAMES, OF_PORTS, OF_ROUTES
from tests.tools.why.remedies_of_autoscalers import OF_AUTOSCALERS
from tests.tools.why.remedies_of_containers import OF_IMAGES, OF_SERVERS, OF_SETTINGS, OF_STARTS
from tests.tools.why.remedies_of_engines import FOR_OTHER_ENGINE, IN_ENGINE_PROCESS
from tests.tools.why.remedies_of_ingresses import OF_GATEWAYS, OF_INGRESSES, OF_SEVERAL_CLASSES
from tests.tools.why.remedies_of_nodes import OF_FIRST_NODES, OF_MACHINES
from tests.tools.why.remedies_of_objects import OF_OBJECTS, OF_WHOLE_CLUSTER
from tests.tools.why.remedies_of_programs import OF_PROGRAMS
from tests.tools.why.remedies_of_services import OF_POLICIES, OF_SERVICES
from tests.tools.why.remedies_of_shared_files import BEHIND_HOLDER, OF_SHARED_FILES
from tests.tools.why.remedies_of_volumes import OF_CLASSES, OF_VOLUMES
from tests.tools.why.remedies_of_workloads import OF_QUOTAS, OF_REFERENCES, OF_WORKLOADS
from tests.tools.why.reported_situations import REPORTED

WITHOUT_CHANGE = {
    # The advice says where to look.
    "claim-resize",
    "custom-not-synced",
    "daemon-set",
    "failed-job",
    "first-image",
    "runtime-error",
    # Another situation makes the change, because that takes long.
    "cron-job-forbid",
    # The change is in the message of the API server, and gives the object another name.
    "stateful-set-long-name",
}


def test_each_situation_with_advice_has_a_step_that_follows_the_advice() -> None:
    situations = [*MISTAKES, *REPORTED, *WITH_PROGRAMS, *MORE_WITH_PROGRAMS]
    situations += [*OF_VOLUMES, *OF_QUOTAS, *OF_AUTOSCALERS, *OF_WORKLOADS, *OF_REFERENCES]
    situations += [*OF_OBJECTS, *OF_WHOLE_CLUSTER, *OF_IMAGES, *OF_STARTS, *OF_SETTINGS, *OF_SERVERS]
    situations += [*IN_ENGINE_PROCESS, *FOR_OTHER_ENGINE, *OF_SHARED_FILES, BEHIND_HOLDER]
    situations += [*OF_PORTS, *OF_NAMES, *OF_ROUTES, *OF_API_ACCESS, *OF_SERVICES, *OF_POLICIES]
    situations += [*OF_INGRESSES, *OF_SEVERAL_CLASSES, *OF_GATEWAYS]
    for group in (*OF_NODES, *OF_CLASSES, OF_FIRST_NODES, OF_MACHINES, OF_PROGRAMS):
        situations += group
    advised = [situation for situation in situations if situation.second_line == ADVICE]
    unfollowed = {each.name for each in advised if not any(step.startswith(FOLLOW) for step in each.steps)}
    assert unfollowed == WITHOUT_CHANGE, "add the step `follow: TEXT`, and after it the change"
