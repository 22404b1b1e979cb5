# A web server that answers with its pod's name and its version: plain Kubernetes, nothing of minik8s in it.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
  labels: {app: web}
spec:
  replicas: 3
  selector:
    matchLabels: {app: web}
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  template:
    metadata:
      labels: {app: web}
    spec:
      terminationGracePeriodSeconds: 10
      containers:
        - name: web
          image: any
          command:
            - python3
            - -c
            - |
              import os, signal, threading
              from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

              class Handler(BaseHTTPRequestHandler):
                  def do_GET(self):
                      body = f"{os.environ['POD_NAME']} {os.environ['VERSION']}\n".encode()
                      self.send_response(200)
                      self.send_header("Content-Length", str(len(body)))
                      self.end_headers()
                      self.wfile.write(body)

                  def log_message(self, *arguments):
                      pass

              class Server(ThreadingHTTPServer):
                  request_queue_size = 128
                  daemon_threads = False

              server = Server((os.environ["POD_IP"], 8080), Handler)
              signal.signal(signal.SIGTERM, lambda *_: threading.Thread(target=server.shutdown).start())
              print("serving", os.environ["VERSION"], "at", server.server_address, flush=True)
              server.serve_forever()
              server.server_close()
              print("bye", flush=True)
          env:
            - name: VERSION
              value: v1
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
          ports:
            - {name: http, containerPort: 8080}
          readinessProbe:
            httpGet: {path: /, port: http}
            periodSeconds: 1
          # New connections go elsewhere before this one stops answering.
          lifecycle:
            preStop: {sleep: {seconds: 2}}
          resources:
            requests: {cpu: 50m, memory: 32Mi}
---
apiVersion: v1
kind: Service
metadata:
  name: web
spec:
  selector: {app: web}
  ports:
    - {name: http, port: 8080, targetPort: http}
