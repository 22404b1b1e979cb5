apiVersion: v1
kind: Service
metadata: {name: webhook-service, namespace: system}
spec:
  selector: {control-plane: controller-manager}
  ports: [{port: 443, targetPort: webhook-server}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata:
  name: mutating-webhook-configuration
  annotations: {cert-manager.io/inject-ca-from: greeter-system/greeter-serving-cert}
webhooks:
- name: mgreeting.example.com
  admissionReviewVersions: [v1]
  sideEffects: None
  clientConfig:
    service: {namespace: greeter-system, name: greeter-webhook-service, path: /mutate}
  rules: [{apiGroups: [example.com], apiVersions: [v1], operations: [CREATE], resources: [greetings]}]
