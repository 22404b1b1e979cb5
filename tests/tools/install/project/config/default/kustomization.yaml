namespace: greeter-system
namePrefix: greeter-
resources: [../crd, ../rbac, ../manager, ../webhook, ../certmanager]
