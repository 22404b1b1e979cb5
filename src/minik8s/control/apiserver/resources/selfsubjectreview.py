"""SelfSubjectReview: returns the current user. Handled by `virtual_resources/authentication_reviews`."""

from minik8s.api import authentication_v1
from minik8s.control.apiserver.resource import Resource

SELFSUBJECTREVIEWS = Resource(
    authentication_v1.SELFSUBJECTREVIEWS,
)
