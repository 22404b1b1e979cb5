"""Generated selectors, values and manifests, with the answers of kube-apiserver and kubectl."""
