apiVersion: v1
kind: Namespace
metadata: {name: system}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: manager-config, namespace: system}
data: {word: Hello}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: controller-manager, namespace: system}
spec:
  replicas: 2
  selector:
    matchLabels: {control-plane: controller-manager}
  template:
    metadata:
      labels: {control-plane: controller-manager}
    spec:
      serviceAccountName: controller-manager
      containers:
      - name: kube-rbac-proxy
        image: example.com/kube-rbac-proxy
      - name: manager
        image: controller:latest
        command: [/manager]
        args: [--word-file=/greeter-word, --signature=$(POD_NAMESPACE)]
        env:
        - name: POD_NAMESPACE
          valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
        ports: [{name: webhook-server, containerPort: 9443}]
        readinessProbe:
          httpGet: {scheme: HTTPS, path: /readyz, port: webhook-server}
        volumeMounts:
        - {name: config, mountPath: /greeter-word, subPath: word}
        - {name: cert, mountPath: /tmp/k8s-webhook-server/serving-certs, readOnly: true}
      volumes:
      - {name: config, configMap: {name: manager-config}}
      - {name: cert, secret: {secretName: webhook-server-cert}}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata: {name: metrics, namespace: system}
