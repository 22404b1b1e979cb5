apiVersion: example.com/v1
kind: Website
metadata:
  name: home
spec:
  text: Welcome
