resources: [v1_greeting.yaml]
