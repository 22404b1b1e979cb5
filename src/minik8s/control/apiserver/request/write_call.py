"""An authorized write request, which `handler` passes to the write pipeline."""

from collections.abc import Awaitable, Callable, Sequence

import msgspec

from minik8s.api import errors
from minik8s.api.fault_injection.request_filter import UNCHANGED
from minik8s.api.request import Request
from minik8s.control.apiserver.request.delete_options import DeleteOptions
from minik8s.control.apiserver.request.users import User
from minik8s.control.apiserver.resource import Resource


async def _allow_always() -> None:
    """Allows everything: the default for requests that need no further permission."""


class WriteCall(msgspec.Struct, frozen=True):
    """An authorized write request: the user, the resource and the request itself."""

    user: User
    resource: Resource
    request: Request
    asked: Resource | None = None  # the requested version, if it is not the storage version
    # Raises StatusError Forbidden unless the user may also create the object, which an apply may do.
    may_create: Callable[[], Awaitable[None]] = _allow_always
    versions: Sequence[Resource] = ()  # the served versions of the kind
    is_admitted: bool = False  # The plugins have seen another object for this write, such as a Binding.
    is_in_collection: bool = False  # one of the deletions of a deletecollection
    delete_options: DeleteOptions | None = None  # of a deletion or an eviction

    @property
    def requested_resource(self) -> Resource:
        """The resource in the version that the client uses."""
        return self.asked or self.resource

    @property
    def is_dry_run(self) -> bool:
        """Whether this is a dry run: everything is done except the commit."""
        return bool((self.delete_options or self.request.options).dryRun)

    @property
    def field_validation(self) -> str:
        """How to handle unknown fields: Ignore, Warn (the default) or Strict."""
        return self.request.options.fieldValidation or "Warn"

    def annotate_dry_run(self) -> None:
        """Marks a dry run as unchanged in the audit log. The URL does not show one that DeleteOptions ask for."""
        if self.delete_options and self.is_dry_run:
            self.request.annotations[UNCHANGED] = "true"

    def not_found_error(self) -> errors.StatusError:
        """Returns the 404 error for the object of this request."""
        return errors.not_found(self.resource.plural, self.resource.group, self.request.name)
