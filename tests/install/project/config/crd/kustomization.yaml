resources: [bases/greetings.yaml]
