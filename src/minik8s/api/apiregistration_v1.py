"""The API group apiregistration.k8s.io/v1: the Kind of APIServices."""

from lightkube.models.apiregistration_v1 import APIService as APIService

from minik8s.api.kind import Kind

APISERVICES = Kind(APIService, "apiregistration.k8s.io", "v1", "apiservices", namespaced=False)
