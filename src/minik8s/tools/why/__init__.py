"""`minik8s why`: names the cause of a problem in any Kubernetes cluster, and the command that resolves it."""
