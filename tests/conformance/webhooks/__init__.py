"""Compares what admission webhooks get, and what follows from their responses, with kube-apiserver."""
