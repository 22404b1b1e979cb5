"""What `minik8s why` says without an object. `test_survey_runner` asks a running cluster."""

import json
from collections.abc import Sequence

import pytest

from minik8s.tools.why.cluster_objects import cluster_objects_from_documents
from minik8s.tools.why.diagnosis import Diagnosis, TriedRequest
from minik8s.tools.why.diagnosis_dispatch import diagnose
from minik8s.tools.why.start_times import whole_seconds
from minik8s.tools.why.survey import EntryLevel, Survey, SurveyAnswer, SurveyEntry, group_by_cause
from minik8s.tools.why.survey_output import format_survey_json, format_survey_text
from minik8s.tools.why.survey_subjects import CLUSTER_WIDE, NAMESPACED, SurveySubject, find_subjects
from tests.tools.why.cluster_states import (
    CRASHED,
    CREATING,
    RUNNING,
    UNREADY,
    Document,
    document,
    event,
    node,
    owned,
    pod,
    service,
    workload,
)

STARTED_S = whole_seconds("2030-01-01T00:00:00Z")
SETTINGS = "volumes: [{name: v, configMap: {name: settings}}]"


def survey(documents: Sequence[Document], *, after_s: int = 600) -> Survey:
    objects = cluster_objects_from_documents([node(), *documents])
    now_s = STARTED_S + after_s
    subjects = find_subjects([*CLUSTER_WIDE, *NAMESPACED, "shops.example.com"], "", objects, now_s=now_s)
    answers = [SurveyAnswer(subject, diagnose(subject.resource, subject.document, objects)) for subject in subjects]
    problems, unclear, notes = map(group_by_cause(answers, now_s=now_s).__getitem__, EntryLevel)
    return Survey(namespace="", problems=problems, unclear=unclear, notes=notes, checked=("all",))


def affected(entries: Sequence[SurveyEntry]) -> list[list[str]]:
    return [[member.name for member in entry.affected] for entry in entries]


def test_working_application_is_healthy_and_the_answer_ends_with_what_was_checked() -> None:
    result = survey([*workload("Deployment", pod("web-1")), *service()])
    assert result.is_healthy
    assert format_survey_text(result) == "Nothing is wrong with what was checked in the cluster.\n\nChecked: all."


def test_crash_is_one_entry_for_its_workload_and_its_service() -> None:
    crashing = workload("Deployment", pod("web-1", state=CRASHED), pod("web-2", state=CRASHED))
    result = survey([*service(), *crashing, *workload("Deployment", pod("db-1"))])
    assert affected(result.problems) == [["Deployment shop/web", "Service shop/web"]]
    assert not json.loads(format_survey_json(result))["is_healthy"]


def test_missing_object_is_one_entry_for_all_that_need_it_with_each_command_once() -> None:
    web, db = (workload("Deployment", pod(name, spec=SETTINGS, state=CREATING)) for name in ("web-1", "db-1"))
    result = survey([*web, *db, *service("db")])
    assert affected(result.problems) == [["Deployment shop/web", "Deployment shop/db", "Service shop/db"]]
    assert format_survey_text(result).count("create configmap settings") == 1


def test_lost_node_comes_before_other_causes_and_stands_for_its_pods() -> None:
    stranded = workload("Deployment", pod("db-1", on="n2"))
    stranded[-1]["status"]["conditions"] = [{"type": "Ready", "status": "False"}]
    result = survey([*workload("Deployment", pod("web-1", state=CRASHED)), *stranded, node("n2", state="lost")])
    assert affected(result.problems) == [["Node n2", "Deployment shop/db"], ["Deployment shop/web"]]


@pytest.mark.parametrize(("after_s", "is_problem"), [(10, False), (61, True)])
def test_failing_readiness_probe_is_a_problem_only_after_the_start(after_s: int, is_problem: bool) -> None:
    new = pod("web-2", "readinessProbe: {tcpSocket: {port: 80}}", state=UNREADY)
    failure = event(new, "Unhealthy", "Readiness probe failed: connection refused")
    result = survey([*workload("Deployment", new, old=[pod("web-1")]), *service(), failure], after_s=after_s)
    assert bool(result.problems) == is_problem
    assert not result.is_healthy


def test_running_job_is_no_problem_even_with_a_long_init_container() -> None:
    job = document("batch/v1/Job", "load", "spec: {template: {spec: {containers: []}}}")
    assert survey([job, owned(pod("load-1"), job)]).is_healthy
    preparing = owned(pod("load-1", spec="initContainers: [{name: fetch, image: a}]", state=CREATING), job)
    preparing["status"]["initContainerStatuses"] = [{"name": "fetch"} | RUNNING]
    assert not survey([job, preparing]).problems


def test_workload_without_replicas_is_a_note_unless_a_service_needs_it() -> None:
    stopped = workload("Deployment", pod("web-1"), spec="replicas: 0")[:2]
    assert affected(survey(stopped).notes) == [["Deployment shop/web"]] and survey(stopped).is_healthy
    assert affected(survey([*stopped, *service()]).problems) == [["Deployment shop/web", "Service shop/web"]]


def test_custom_resource_counts_if_its_status_says_whether_it_works() -> None:
    failed = document("example.com/v1/Shop", "a", "status: {conditions: [{type: Ready, status: 'False'}]}")
    result = survey([failed, document("example.com/v1/Shop", "b")])
    assert affected(result.problems) == [["Shop shop/a"]] and not result.unclear


@pytest.mark.parametrize(("status", "level"), [(502, EntryLevel.PROBLEM), (404, EntryLevel.UNCLEAR)])
def test_failed_request_is_a_problem_without_a_known_cause(status: int, level: EntryLevel) -> None:

    answer = Diagnosis("it has endpoints", is_unknown=True, request=TriedRequest(("curl",), status=status))
    subject = SurveySubject("services", service()[0], is_settled=True)
    assert group_by_cause([SurveyAnswer(subject, answer)], now_s=0)[level]


def test_survey_that_could_not_list_everything_is_not_healthy() -> None:
    partial = Survey(namespace="shop", not_checked=("services",), is_partial=True)
    assert not partial.is_healthy and "Nothing is wrong" not in format_survey_text(partial)
