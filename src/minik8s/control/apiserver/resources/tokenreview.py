"""TokenReview: returns the user of a bearer token. Handled by `virtual_resources/authentication_reviews`."""

from minik8s.api import authentication_v1
from minik8s.control.apiserver.resource import Resource

TOKENREVIEWS = Resource(
    authentication_v1.TOKENREVIEWS,
)
