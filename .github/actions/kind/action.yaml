name: Create a cluster of minik8s as kind
description: Takes the place of helm/kind-action, with its inputs and defaults.
inputs:
  cluster_name:
    description: Name of the cluster. Its context is `kind-NAME`.
    default: chart-testing
  config:
    description: Configuration file of kind.
    default: ""
  node_image:
    description: An image `kindest/node:v1.N.P`, which selects the API versions of that release.
    default: ""
  kubeconfig:
    description: File that gets the cluster's context, in place of the usual one.
    default: ""
  wait:
    description: Time limit of the start, if it is above two minutes.
    default: 60s
  install_only:
    description: With `true`, the Action only puts `kind` and `minik8s` on the PATH.
    default: "false"
  cloud_provider:
    description: Services of the type LoadBalancer get an address with either value.
    default: "false"
  verbosity:
    description: Has no effect. Another value than the default gets a warning.
    default: "0"
  version:
    description: Has no effect. Another value than the default gets a warning.
    default: v0.31.0
  kubectl_version:
    description: The job keeps the runner's kubectl. If you ask for another version than the default, you get a warning.
    default: v1.35.0
  ignore_failed_clean:
    description: No clean-up can fail, because the Action leaves the cluster to the end of the runner.
    default: "false"
  registry:
    description: Refused if it is `true`, because that registry needs nodes that are containers of Docker.
    default: "false"
  registry_image:
    description: Only for `registry`.
    default: registry:2
  registry_name:
    description: Only for `registry`.
    default: kind-registry
  registry_port:
    description: Only for `registry`.
    default: "5000"
  registry_enable_delete:
    description: Only for `registry`.
    default: "false"
runs:
  using: composite
  steps:
    - shell: bash
      env:
        INPUT_CLUSTER_NAME: ${{ inputs.cluster_name }}
        INPUT_CONFIG: ${{ inputs.config }}
        INPUT_NODE_IMAGE: ${{ inputs.node_image }}
        INPUT_KUBECONFIG: ${{ inputs.kubeconfig }}
        INPUT_WAIT: ${{ inputs.wait }}
        INPUT_INSTALL_ONLY: ${{ inputs.install_only }}
        INPUT_VERBOSITY: ${{ inputs.verbosity }}
        INPUT_VERSION: ${{ inputs.version }}
        INPUT_KUBECTL_VERSION: ${{ inputs.kubectl_version }}
        INPUT_REGISTRY: ${{ inputs.registry }}
      run: bash "$GITHUB_ACTION_PATH/create-cluster.sh"
