import json
from multiprocessing import get_context
from time import monotonic, sleep

import copier
import kopf_copier
import pytest
from kubernetes import client, config

OF_WRITES = ("throttled", "error", "unavailable", "timeout", "slow", "cut", "cut-answer")
FAULTS = (*OF_WRITES, "conflict", "watch-ended", "watch-expired", "watch-slow", "watch-repeated", "stale")

PATIENCE_S = 3
RETRY_PATIENCE_S = 20


def mistakes(minik8s, namespace, operator, fault, awaited_copies=0):
    """What went wrong when the API had a fault once. The operator runs until there are at least `awaited_copies`."""
    api = client.CoreV1Api(config.new_client_from_config(minik8s.kubeconfig))

    def make(name, labels, annotations=None, **data):
        meta = {"name": name, "labels": labels, "annotations": annotations}
        document = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": meta, "data": data}
        minik8s.kubectl("create", "-n", namespace, "-f", "-", stdin=json.dumps(document))

    def copies():
        return api.list_namespaced_config_map(namespace, label_selector=copier.COPIES).items

    verbs = "create" if fault in OF_WRITES else ()
    may_miss = fault == "stale"  # A careful operator sends no read that may be stale.
    with minik8s.api_fault(fault, verbs=verbs, namespace=namespace, times=1, delay_s=2, events=1, may_miss=may_miss):
        make("early", {"copy": "yes"}, {"copied": "yes"}, is_new="no")
        make("early-copy", {copier.COPIES: "early"}, is_new="no")
        process = get_context("fork").Process(target=operator, args=(api, namespace), daemon=True)
        process.start()
        make("one", {"copy": "yes"}, is_new="no")
        if fault == "watch-slow":
            minik8s.kubectl("patch", "configmap", "one", "-n", namespace, "-p", '{"data": {"is_new": "yes"}}')
        make("last", {"copy": "yes"}, is_new="no")
        while process.is_alive() and not any(copy.metadata.labels[copier.COPIES] == "last" for copy in copies()):
            sleep(0.05)
        deadline_s = monotonic() + RETRY_PATIENCE_S
        while process.is_alive() and len(copies()) < awaited_copies and monotonic() < deadline_s:
            sleep(0.05)
        wanted = {"early": "no", "one": "yes" if fault == "watch-slow" else "no", "last": "no"}
        deadline_s = monotonic() + PATIENCE_S
        while process.is_alive() and seen(copies()) != sorted(wanted.items()) and monotonic() < deadline_s:
            sleep(0.05)
        found = [] if process.is_alive() else ["the operator has ended"]
        process.kill()
    there = seen(copies())
    return found if there == sorted(wanted.items()) else [*found, f"copies: {there}"]


def seen(copies):
    return sorted((copy.metadata.labels[copier.COPIES], copy.data["is_new"]) for copy in copies)


@pytest.mark.parametrize("operator", [copier.careful, kopf_copier.careful])
@pytest.mark.parametrize("fault", FAULTS)
def test_a_careful_operator_gets_on(minik8s, namespace, operator, fault):
    assert mistakes(minik8s, namespace, operator, fault) == []


@pytest.mark.parametrize("fault", FAULTS)
def test_a_careless_one_shows_its_mistakes(minik8s, namespace, fault):
    assert mistakes(minik8s, namespace, copier.careless, fault)


@pytest.mark.parametrize("fault", ["timeout", "cut-answer"])
def test_a_careless_handler_of_kopf_does_it_twice(minik8s, namespace, fault):
    # The three copies look right until kopf retries its handler, so the test waits for a fourth.
    assert mistakes(minik8s, namespace, kopf_copier.careless, fault, awaited_copies=4)
