"""`why` tells a pod that waits for the node of its hostPath volume which node that is, and the ways out."""

from tests.tools.why.cluster_states import ask, document, node, pod

UNTIE = "set the volume's annotation minik8s.io/node to ''"


def answer(tie: str, *nodes):
    spec = "spec: {volumeName: rows, resources: {requests: {storage: 1Gi}}}, status: {phase: Bound}"
    claim = document("PersistentVolumeClaim", "data", spec)
    volume = document("PersistentVolume", "rows", "spec: {hostPath: {path: /a}}", annotations={"minik8s.io/node": tie})
    waiting = pod(spec="volumes: [{name: v, persistentVolumeClaim: {claimName: data}}]", on="")
    return ask([waiting, claim, volume, node("other"), *nodes])


def test_cordoned_node_of_a_volume_gets_the_advice_to_uncordon_or_remove_the_annotation():
    diagnosis = answer("n1", node(state="cordoned"))
    assert "volume rows are on the node n1" in diagnosis.cause
    assert diagnosis.fix.runs == (("uncordon", "n1"),)
    assert UNTIE in diagnosis.cause


def test_missing_node_of_a_volume_gets_the_advice_to_bring_it_back_or_remove_the_annotation():
    diagnosis = answer("n1")
    assert "volume rows are on the node n1, and there is no such node" in diagnosis.cause
    assert "Bring that node back" in diagnosis.advice
    assert UNTIE in diagnosis.advice


def test_volume_with_files_on_several_nodes_gets_the_advice_to_choose_one():
    diagnosis = answer("n1,other", node())
    assert "different files on the nodes n1 and other" in diagnosis.cause
    assert "annotation minik8s.io/node to one node" in diagnosis.advice
