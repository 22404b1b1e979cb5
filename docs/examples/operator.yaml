# An operator in a pod, written with kopf (`pip install kopf kubernetes`): it greets ConfigMaps that ask for it.
apiVersion: v1
kind: ConfigMap
metadata: {name: greeter-code}
data:
  greeter.py: |
    import kopf
    import kubernetes

    @kopf.on.startup()
    def log_in(**_):
        kubernetes.config.load_incluster_config()

    @kopf.on.create("configmaps", when=lambda body, **_: "greet" in body.get("data", {}))
    def greet(namespace, patch, **_):
        pods = kubernetes.client.CoreV1Api().list_namespaced_pod(namespace).items
        patch["data"] = {"greeting": f"Hello from {len(pods)} pod(s)"}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: greeter}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: greeter}
rules:
- {apiGroups: [apiextensions.k8s.io], resources: [customresourcedefinitions], verbs: [list, watch]}  # kopf's own wish
- {apiGroups: [""], resources: [namespaces], verbs: [list, watch]}  # likewise
- {apiGroups: [""], resources: [configmaps], verbs: [get, list, watch, patch]}
- {apiGroups: [""], resources: [pods], verbs: [list]}
- {apiGroups: [""], resources: [events], verbs: [create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: greeter}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: greeter}
subjects: [{kind: ServiceAccount, name: greeter, namespace: default}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: greeter}
spec:
  selector: {matchLabels: {app: greeter}}
  template:
    metadata: {labels: {app: greeter}}
    spec:
      serviceAccountName: greeter
      containers:
      - name: operator
        image: any
        command: [python3, -m, kopf, run, --standalone, --namespace=$(NAMESPACE), /operator/greeter.py]
        env:
        - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
        volumeMounts: [{name: code, mountPath: /operator}]
      volumes:
      - {name: code, configMap: {name: greeter-code}}
