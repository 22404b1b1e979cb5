"""Functions of earlier releases that took a query as a mapping, in terms of today's typed options."""

from collections.abc import Mapping

from minik8s.api import errors
from minik8s.api import query as queries
from minik8s.api.fault_injection.faults import allows_stale_read
from minik8s.control.apiserver.reads import list_options
from minik8s.control.apiserver.rest.logs import validate_log_options


class ListAndWatchOptions(list_options.ListOptions, frozen=True):
    """The options of a list, with those that only a watch has."""

    initial_events: bool | None = None
    wants_bookmarks: bool = False
    timeout_s: int = 0


def parse_list_options(query: Mapping[str, str]) -> ListAndWatchOptions:
    """Parses the options of a list. Raises StatusError."""
    read = list_options.resolve_list_options(_decode(query))
    return ListAndWatchOptions(read.revision, read.is_exact, read.limit, read.token)


def parse_watch_options(query: Mapping[str, str]) -> ListAndWatchOptions:
    """Parses the options of a watch. Raises StatusError."""
    options = list_options.resolve_watch_options(_decode(query))
    revision = list_options.requested_revision(options, is_list=False)
    return ListAndWatchOptions(
        revision, False, 0, None, options.sendInitialEvents, options.allowWatchBookmarks, options.timeoutSeconds
    )


def parse_revision(query: Mapping[str, str], *, is_list: bool = True) -> int | None:
    """Parses resourceVersion. Raises StatusError."""
    return list_options.requested_revision(_decode(query), is_list=is_list)


def parse_timeout(text: str) -> float:
    """Returns the seconds of a Go duration. Raises StatusError."""
    try:
        return queries.parse_timeout(text)
    except ValueError as error:
        raise errors.bad_request(str(error)) from None


def check_log_options(name: str, query: Mapping[str, str]) -> None:
    """Validates the options of a request for logs. Raises StatusError."""
    validate_log_options(name, _decode(query))


def request_allows_stale_read(verb: str, query: Mapping[str, str]) -> bool:
    """Returns whether a read may get an older state."""
    return allows_stale_read(verb, _decode(query))


def _decode(query: Mapping[str, str]) -> queries.QueryOptions:
    return queries.RequestQuery(query.items()).options
