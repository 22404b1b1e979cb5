"""What generated clients write in the themes without controllers. They write each status themselves."""

from random import Random

from minik8s.api import admissionregistration_v1 as admission
from minik8s.api import apps_v1, core_v1, policy_v1, rbac_v1
from tests.sim.cluster.api.admission import ENFORCE, GUARD, GUESTS
from tests.sim.cluster.objects import Document
from tests.sim.cluster.samples import DEFINITION, WIDGET, Sample

COLORS = ("red", "red", "blue", "green")
_RULE_ACTIONS = ("change rule",) * 2
_RULE = {"apiGroups": [""], "apiVersions": ["v1"], "resources": ["configmaps"], "operations": ["CREATE", "UPDATE"]}


def _namespace(rng: Random, name: str) -> Document:
    return {"metadata": {"labels": {ENFORCE: "restricted"} if rng.random() < 0.3 else {}}}


def _service(rng: Random, name: str) -> Document:
    type_ = rng.choice(("ClusterIP", "NodePort", "NodePort", "NodePort", "LoadBalancer", "ExternalName"))
    ports = [{"name": f"p{port}", "port": port} for port in rng.choice(([80], [80], [80, 81]))]
    spec = {"type": type_, "ports": ports}
    if type_ == "ExternalName":
        return {"spec": spec | {"externalName": "example.com"}}
    if type_ != "ClusterIP" and rng.random() < 0.7:
        ports[0]["nodePort"] = rng.choice((30000, 30001))
    if type_ == "LoadBalancer":
        spec["externalTrafficPolicy"] = rng.choice(("Cluster", "Local"))
    spec |= {"clusterIP": "10.96.0.2"} if rng.random() < 0.2 else {}
    return {"spec": spec | {"ipFamilyPolicy": rng.choice(("SingleStack", "SingleStack", "PreferDualStack"))}}


def _pod(rng: Random, name: str) -> Document:
    container = {"name": "c", "image": "app", "resources": {"limits": {"cpu": rng.choice("123")}}}
    spec = {"containers": [container]} | ({"nodeName": "n0"} if rng.random() < 0.35 else {})
    ready = {"type": "Ready", "status": rng.choice((*["True"] * 5, "False"))}
    status = {"phase": "Running", "conditions": [ready], "message": f"{rng.getrandbits(16)}"}
    return {"metadata": {"labels": {"app": "web"}}, "spec": spec, "status": status}


def _budget(rng: Random, name: str) -> Document:
    status = {"observedGeneration": rng.choice((1, 9, 9, 9)), "disruptionsAllowed": rng.choice((0, 1, 3, 5))}
    spec = {"selector": {"matchLabels": {"app": "web"}}, "minAvailable": rng.randint(1, 2)}
    return {"spec": spec, "status": status | {"desiredHealthy": 1, "currentHealthy": rng.randint(0, 1)}}


def _replicaset(rng: Random, name: str) -> Document:
    template = {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [{"name": "c", "image": "app"}]}}
    spec = {"selector": {"matchLabels": {"app": "web"}}, "template": template, "replicas": rng.randrange(9)}
    return {"spec": spec, "status": {"replicas": 9, "readyReplicas": rng.randrange(9)}}


def _quota(rng: Random, name: str) -> Document:
    counted = rng.choice(("configmaps", "configmaps", "configmaps", "secrets", "secrets"))
    hard = {counted: rng.choice("2344")}
    return {"spec": {"hard": hard}, "status": {"hard": hard, "used": {counted: rng.choice("012")}}}


def _webhooks(path: str) -> Document:
    webhook = {"name": "guard.example.com", "clientConfig": {"url": f"https://webhook.invalid/{path}"}}
    return {"webhooks": [webhook | {"rules": [_RULE], "sideEffects": "None", "admissionReviewVersions": ["v1"]}]}


def _policy(rng: Random, name: str) -> Document:
    expression = f"object.metadata.?labels.?color.orValue('') != '{rng.choice(('blue', 'green'))}'"
    return {"spec": {"matchConstraints": {"resourceRules": [_RULE]}, "validations": [{"expression": expression}]}}


def _limits(rng: Random, name: str) -> Document:
    return {"spec": {"limits": [{"type": "Pod", "max": {"cpu": rng.choice("12")}}]}}


def _role_binding(rng: Random, name: str) -> Document:
    role = {"apiGroup": rbac_v1.ROLEBINDINGS.group, "kind": "ClusterRole", "name": "cluster-admin"}
    return {"roleRef": role, "subjects": [{"kind": "User", "name": rng.choice(GUESTS)}]}


# One name is a prefix of the other, as are their keys in the store.
NAMESPACES = Sample(core_v1.NAMESPACES, ["shop", "shop-2"])
NAMESPACE = Sample(core_v1.NAMESPACES, ["shop"], _namespace, ["metadata.labels"], ["reinstall"] * 2)
CONFIGMAP = Sample(
    core_v1.CONFIGMAPS, ["m", "m1", "m2"], lambda rng, name: {"data": {"key": rng.choice("abc")}}, ["data"]
)
SERVICE = Sample(core_v1.SERVICES, ["s0", "s1"], _service, ["spec", "spec.ports", "spec.ipFamilyPolicy"])
POD = Sample(core_v1.PODS, ["p0", "p1", "p2"], _pod, ["status"], [*["bind"] * 2, *["evict"] * 4, "delete"])
BUDGET = Sample(
    policy_v1.PODDISRUPTIONBUDGETS,
    ["b"],
    _budget,
    ["status", "status", "spec.minAvailable"],
    ["delete", "change", "change"],
)
REPLICASET = Sample(apps_v1.REPLICASETS, ["r"], _replicaset, ["spec.replicas", "status"], ["scale"])
REPLACED_DEFINITION = DEFINITION._replace(actions=["reinstall", "redefine", "redefine"] * 4)
SCALED_WIDGET = WIDGET._replace(fields=["spec", "spec", "status"], actions=["scale"])
GUARDED_POD = POD._replace(names=["p0"], actions=["replace"] * 6)
QUOTA = Sample(core_v1.RESOURCEQUOTAS, ["a", "b"], _quota, ["status"], ["change rule"] * 10)
ACCOUNT = Sample(core_v1.SERVICEACCOUNTS, ["robot"], actions=[*["use token"] * 14, *["replace"] * 8])
LIMITS = Sample(core_v1.LIMITRANGES, [GUARD], _limits, ["spec"])
ROLE_BINDING = Sample(rbac_v1.ROLEBINDINGS, [GUARD], _role_binding, ["subjects"], _RULE_ACTIONS)
POLICY = Sample(admission.VALIDATINGADMISSIONPOLICIES, [GUARD], _policy, ["spec.validations"], _RULE_ACTIONS)
POLICY_BINDING = Sample(
    admission.VALIDATINGADMISSIONPOLICYBINDINGS,
    [GUARD],
    lambda rng, name: {"spec": {"policyName": GUARD, "validationActions": ["Deny"]}},
)
VALIDATING_WEBHOOK = Sample(
    admission.VALIDATINGWEBHOOKCONFIGURATIONS,
    [GUARD],
    lambda rng, name: _webhooks(f"deny/{rng.choice(('blue', 'green'))}"),
    ["webhooks"],
    _RULE_ACTIONS,
)
MUTATING_WEBHOOK = Sample(
    admission.MUTATINGWEBHOOKCONFIGURATIONS,
    [GUARD],
    lambda rng, name: _webhooks(f"stamp/{rng.choice('abcd')}"),
    ["webhooks"],
    _RULE_ACTIONS,
)
