"""A Service, and two endpoints that its flows lead to."""

from minik8s.node.endpoints.slices import ServiceEndpoint
from minik8s.node.proxy.rules import ServiceFrontend

DNS = ServiceFrontend("10.5.0.10", 53, "UDP")
A, B = ServiceEndpoint("10.4.1.2", 8080), ServiceEndpoint("10.4.2.2", 8080)
