"""`minik8s kubectl` beside the real one: the same lines in two namespaces say the same, word for word.

Ours runs in this process, as starting it some eighty times would take longer than all it does. Each chapter is told in
order, so that what one line makes the next can look at.
"""

import contextlib
import io
import json
import re
import shlex
import subprocess
import textwrap
from collections.abc import Callable
from pathlib import Path

import pytest

from minik8s.kubectl.root import main
from tests.conformance.kubectl.cluster import Cluster, find_kubectl

pytestmark = pytest.mark.long

SETTINGS = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "settings"}, "data": {"a": "b", "n": "1"}}
BINDING = {"apiVersion": "v1", "kind": "Binding", "metadata": {"name": "p"}, "target": {"kind": "Node", "name": "n"}}
PORTS = [{"containerPort": 80}]
WEB = {
    "apiVersion": "apps/v1",
    "kind": "Deployment",
    "metadata": {"name": "web", "labels": {"app": "web"}},
    "spec": {
        "selector": {"matchLabels": {"app": "web"}},
        "template": {
            "metadata": {"labels": {"app": "web"}},
            "spec": {"containers": [{"name": "c", "image": "nginx:1", "ports": PORTS}, {"name": "d", "image": "x"}]},
        },
    },
}

CHAPTERS = {
    "applying and deleting": """
        apply -f FIRST
        apply -f FIRST
        get deployment web -o yaml
        apply -f SECOND --dry-run=server -o yaml
        apply -f SECOND
        get deployment web -o yaml
        apply view-last-applied deployment/web
        apply -f FIRST --server-side
        apply -f missing.yaml
        create -f FIRST
        describe deployment web
        delete configmap settings --dry-run=server
        delete -f FIRST -l app=nope
        delete configmap ..
        delete -f FIRST
        delete -f FIRST
        delete configmap settings --ignore-not-found
    """,
    "generators": """
        create deployment d --image=a --port=80 --dry-run=client -o yaml -- sleep 1
        create cronjob c --image=a --schedule='* * * * *'
        create job j --from=cronjob/c
        create configmap m --from-literal=a='{"x": [1, "<"]}' --from-literal=b=true -o yaml
        create secret generic s --from-literal=a=b
        create secret generic s --from-literal=a=b --dry-run=client
        create role r --verb=get,list --resource=pods,deployments
        create rolebinding b --role=r --user=bob --serviceaccount=NS:default
        create ingress i --rule='a.b/*=web:80,tls=t' --dry-run=client -o yaml
        run p --image=a --labels=app=p --env=A=b -- sleep 1
        expose pod p --port=80
        create foo
        create deployment d
        create configmap m
    """,
    "looking": """
        run p --image=a --labels=app=p
        create configmap m10 --from-literal=a=b
        create configmap m9 --from-literal=a=b
        get pods
        get pods -o wide --show-labels -L app
        get pods,configmaps
        get configmaps --sort-by=.metadata.name -o name
        get pod/p configmap/m9
        get pod p nope
        get pod p -o json
        get pods -l app=nope
        get pods -l 'app in'
        get pods -o jsonpath='{range .items[*]}{.metadata.name}{"\\t"}{.spec.containers[0].image}{"\\n"}{end}'
        get pods -o jsonpath='{.items[?(@.metadata.name=="p")].metadata.labels}'
        get pods -o custom-columns=NAME:.metadata.name,LABELS:.metadata.labels,NONE:.x.y
        get pods -o go-template='{{range .items}}{{if .spec.nodeName}}on{{else}}off{{end}}{{end}}'
        get nope
        get pods --nope
        describe pod p
        explain deployment.spec.strategy
        api-resources
        auth can-i create pods --as=bob
    """,
    "changing": """
        apply -f FIRST
        label deployment web tier=a
        label deployment web tier=b
        label deployment web tier-
        annotate deployment web note=x
        patch deployment web -p '{"spec":{"paused":true}}'
        patch deployment web --type=json -p '[{"op":"remove","path":"/spec/nope"}]'
        scale deployment web --replicas=3 --current-replicas=2
        scale deployment web --replicas=3
        set image deployment/web c=nginx:2
        set image deployment/web nope=nginx:2
        set env deployment/web A=b C=d
        set env deployment/web A=c C-
        set env deployment/web --from=configmap/settings
        set env deployment/web --list
        rollout resume deployment/web
        rollout resume deployment/web
        wait --for=jsonpath='{.spec.replicas}'=3 deployment/web
        wait --for=condition=Available deployment/web --timeout=0s
        get deployment web -o jsonpath='{.spec}'
        run p --image=a
        create -f BINDING
        get pod p -o jsonpath='{.spec.nodeName}'
    """,
    "forcing, and changing files": """
        apply -f FIRST
        apply -f RESELECTED --force --wait --grace-period=0
        get deployment web -o jsonpath='{.spec.selector}'
        apply -f UNFIT --force
        get deployment web -o jsonpath='{.spec.selector}'
        apply -f FIRST --force --prune --all
        label --local -f RESELECTED a=b app- absent- -o yaml
        annotate --local -f FIRST a=b
        set image --local -f RESELECTED d=y -o jsonpath='{..image}'
        set serviceaccount --local -f RESELECTED a -o jsonpath='{..serviceAccountName}'
        set env deployment/web A=b --dry-run=client -o jsonpath='{..env}'
        patch --local -f RESELECTED -p '{"spec":{"template":{"spec":{"containers":[{"name":"d","tty":true}]}}}}' -o yaml
        create secret docker-registry r --docker-username=a --docker-password=b --append-hash
    """,
}


@pytest.fixture
def manifests(tmp_path: Path) -> dict[str, str]:
    """Files by the names that the lines call them."""
    one, two = tmp_path / "first.yaml", tmp_path / "second.yaml"
    changed = json.dumps(WEB).replace("nginx:1", "nginx:2").replace(', {"name": "d", "image": "x"}', "")
    one.write_text(f"{json.dumps(SETTINGS)}\n---\n{json.dumps(WEB)}\n")
    settings = json.dumps(SETTINGS).replace('"b"', '"c"')
    two.write_text(f"{settings}\n---\n{changed}\n")
    binding = tmp_path / "binding.yaml"
    binding.write_text(json.dumps(BINDING))
    reselected, unfit = tmp_path / "reselected.yaml", tmp_path / "unfit.yaml"
    reselected.write_text(json.dumps(WEB).replace('"app": "web"', '"app": "new"'))
    unfit.write_text(json.dumps(WEB).replace('"nginx:1"', '""'))
    return {file.stem.upper(): str(file) for file in (one, two, binding, reselected, unfit)}


@pytest.mark.parametrize("chapter", CHAPTERS)
def test_built_in_kubectl_prints_the_same_as_the_real_one(cluster: Cluster, manifests: dict[str, str], chapter: str):
    if find_kubectl("1.33") is None:
        pytest.skip("needs kubectl 1.33")
    number = list(CHAPTERS).index(chapter)
    namespaces = {f"real-{number}": run_real, f"ours-{number}": run_ours}
    for namespace in namespaces:
        cluster.kubectl("create", "namespace", namespace)
        cluster.kubectl("create", "serviceaccount", "default", "-n", namespace)
    for line in CHAPTERS[chapter].strip().splitlines():
        said = [
            (line.strip(), *without_chance(run(cluster, namespace, words_of(line, namespace, manifests)), namespace))
            for namespace, run in namespaces.items()
        ]
        assert said[1] == said[0]


KUSTOMIZATIONS = {
    "base/kustomization.yaml": """
        resources: [web.yaml]
        configMapGenerator: [{name: settings, literals: [a=b]}]
        secretGenerator: [{name: key, literals: [k=v]}]
    """,
    "base/web.yaml": """
        apiVersion: apps/v1
        kind: Deployment
        metadata: {name: web}
        spec:
          selector: {matchLabels: {app: web}}
          template:
            metadata: {labels: {app: web}}
            spec:
              containers:
                - {name: c, image: "host:5000/nginx:1", envFrom: [{configMapRef: {name: settings}}]}
                - {name: d, image: x}
              volumes: [{name: v, secret: {secretName: key}}]
    """,
    "top/kustomization.yaml": """
        resources: [../base]
        namespace: prod
        namePrefix: p-
        labels: [{pairs: {team: a}, includeSelectors: true}]
        commonAnnotations: {note: x}
        images: [{name: "host:5000/nginx", newTag: "2"}]
        replicas: [{name: web, count: 3}]
        patches:
          - path: limits.yaml
          - target: {kind: Deployment}
            patch: '[{"op": "add", "path": "/spec/paused", "value": true}]'
    """,
    "top/limits.yaml": """
        apiVersion: apps/v1
        kind: Deployment
        metadata: {name: web}
        spec: {template: {spec: {containers: [{name: d, resources: {limits: {cpu: "1"}}}]}}}
    """,
}


@pytest.mark.parametrize("layer", ["base", "top"])
def test_built_in_kustomize_output_equals_that_of_real_kubectl(tmp_path: Path, layer: str):
    if (kubectl := find_kubectl("1.33")) is None:
        pytest.skip("needs kubectl 1.33")
    for name, text in KUSTOMIZATIONS.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(textwrap.dedent(text))
    line = [kubectl, "kustomize", str(tmp_path / layer)]
    with contextlib.redirect_stdout(io.StringIO()) as output:
        assert main(line[1:]) == 0
    assert output.getvalue() == subprocess.run(line, capture_output=True, text=True, check=True).stdout


def test_kustomize_writes_the_same_files_as_the_real_kubectl(tmp_path: Path):
    kubectl = find_kubectl("1.33") or pytest.skip("needs kubectl 1.33")
    namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "a"}}
    objects = [namespace, WEB, SETTINGS | {"metadata": {"name": "b", "namespace": "a"}}]
    (tmp_path / "all.yaml").write_text("\n---\n".join(map(json.dumps, objects)))
    (tmp_path / "kustomization.yaml").write_text("resources: [all.yaml]")
    written = []
    for name, run in (("ours", main), ("real", lambda words: subprocess.call([kubectl, *words]))):
        directory = tmp_path / name
        directory.mkdir()
        for output in (directory, directory / "whole.yaml"):
            assert run(["kustomize", str(tmp_path), "-o", str(output)]) == 0
        written.append({file.name: file.read_text() for file in directory.iterdir()})
    assert written[0] == written[1]


Run = Callable[[Cluster, str, list[str]], tuple[int, str, str]]


def words_of(line: str, namespace: str, manifests: dict[str, str]) -> list[str]:
    return [manifests.get(word, word).replace("NS", namespace) for word in shlex.split(line)]


def run_real(cluster: Cluster, namespace: str, words: list[str]) -> tuple[int, str, str]:
    done = cluster.run_kubectl("--namespace", namespace, *words, version="1.33")
    return done.returncode, done.stdout, done.stderr


def run_ours(cluster: Cluster, namespace: str, words: list[str]) -> tuple[int, str, str]:
    flags = cluster.kubectl_line()[1:]
    with contextlib.redirect_stdout(io.StringIO()) as output, contextlib.redirect_stderr(io.StringIO()) as errors:
        code = main([*flags, "--namespace", namespace, *words])
    return code, output.getvalue(), errors.getvalue()


def without_chance(said: tuple[int, str, str], namespace: str) -> tuple[int, str, str]:
    """Without what differs between any two objects: names of places, times, ids; and the blanks that align them."""
    patterns = {
        re.escape(namespace): "NS",
        r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}": "UID",
        r"\d{4}-\d\d-\d\dT[\d:.]+Z": "TIME",
        r"\w{3}, \d\d \w{3} \d{4} [\d:]+ \+0000": "TIME",
        r"resourceVersion\"?: \"\d+\"": "VERSION",
        r"\b\d+s\b": "AGE",
        r"10\.\d+\.\d+\.\d+": "ADDRESS",
        r"(AGE|ADDRESS|NS) +": r"\1 ",
    }
    code, *texts = said
    for pattern, instead in patterns.items():
        texts = [re.sub(pattern, instead, text) for text in texts]
    if texts[1].startswith("Warning: key "):  # The real one goes through a map, in any order.
        texts[1] = "".join(sorted(texts[1].splitlines(keepends=True)))
    return code, texts[0], texts[1]
