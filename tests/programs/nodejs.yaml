apiVersion: v1
kind: ConfigMap
metadata: {name: nodejs}
data:
  server.mjs: |
    import { open, readFile } from "node:fs/promises";
    import { createServer } from "node:http";
    import { availableParallelism } from "node:os";
    import { text } from "node:stream/consumers";

    const token = await readFile("/secrets/token", "utf8");
    const journal = await open("/data/journal", "a");
    const server = createServer(async (request, response) => {
      if (request.method === "POST") {
        if (request.headers.authorization !== `Bearer ${token}`) return response.writeHead(401).end();
        await journal.appendFile(`${await text(request)}\n`);
        await journal.sync();
      }
      const values = (await readFile("/data/journal", "utf8")).split("\n");
      response.end(JSON.stringify({ limit: process.constrainedMemory(), cores: availableParallelism(), values }));
    }).listen(3000);
    process.on("SIGTERM", () => server.close());
---
apiVersion: v1
kind: Secret
metadata: {name: nodejs}
stringData: {token: sesame}
---
apiVersion: v1
kind: Service
metadata: {name: nodejs}
spec:
  selector: {app: nodejs}
  ports: [{port: 80, targetPort: http}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: nodejs}
spec:
  replicas: 1
  serviceName: nodejs
  selector: {matchLabels: {app: nodejs}}
  template:
    metadata: {labels: {app: nodejs}}
    spec:
      securityContext:
        {runAsNonRoot: true, runAsUser: 1000, runAsGroup: 1000, fsGroup: 1000, seccompProfile: {type: RuntimeDefault}}
      containers:
      - name: nodejs
        image: any
        command: [node, /app/server.mjs]
        ports: [{name: http, containerPort: 3000}]
        securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
        resources: {requests: {cpu: 50m, memory: 64Mi}, limits: {cpu: 1, memory: 192Mi}}
        startupProbe: {httpGet: {port: http}, periodSeconds: 1, timeoutSeconds: 10, failureThreshold: 300}
        livenessProbe: {httpGet: {port: http}, timeoutSeconds: 10, failureThreshold: 6}
        readinessProbe: {httpGet: {port: http}, periodSeconds: 2, timeoutSeconds: 10}
        volumeMounts:
        - {name: app, mountPath: /app}
        - {name: data, mountPath: /data}
        - {name: secrets, mountPath: /secrets}
      volumes:
      - {name: app, configMap: {name: nodejs}}
      - {name: secrets, secret: {secretName: nodejs, defaultMode: 0440}}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
