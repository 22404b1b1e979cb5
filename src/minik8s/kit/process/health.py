"""The HTTP health and metrics endpoints of every component: /healthz, /livez, /readyz, /metrics and /metrics/slis."""

from collections.abc import Callable, Mapping, Sequence

import msgspec
from aiohttp import web
from prometheus_client import CollectorRegistry, Counter, Gauge, generate_latest
from prometheus_client.exposition import CONTENT_TYPE_LATEST

Check = Callable[[], str | None]
"""Returns None if the check passes, else the reason why it fails."""

STORE_UNREACHABLE_HEADER = "Minik8s-Store-Unreachable"
"""In an API server's response to /livez: it reaches no member of the store, so a load balancer should use another."""
PROBES = ("healthz", "livez", "readyz")
_LIVENESS = ("log",)  # the checks that /livez and /healthz run, too
# Upstream's /livez and /healthz run these, too. Here they must be asked for: a restart would not repair the store.
_LIVENESS_ON_REQUEST = ("etcd", "autoregister-completion")
_STORE = "etcd"
_STORE_READINESS = "etcd-readiness"  # a second name of that check, which is excluded with the first


class CheckResult(msgspec.Struct, frozen=True):
    """The HTTP status and the text of the response to a health check."""

    code: int
    text: str


class HealthIndicators:
    """Service level indicators: the results of health checks, as /metrics/slis shows them."""

    def __init__(self) -> None:
        self._registry = CollectorRegistry()
        self._results = Gauge(
            "kubernetes_healthcheck", "Whether a health check passed last.", ["name", "type"], registry=self._registry
        )
        self._counts = Counter(
            "kubernetes_healthchecks", "Health checks.", ["name", "type", "status"], registry=self._registry
        )

    def observe(self, probe: str, name: str, *, passed: bool) -> None:
        """Records the result of one health check."""
        self._results.labels(name, probe).set(passed)
        self._counts.labels(name, probe, "success" if passed else "error").inc()

    def render_metrics(self) -> bytes:
        """Returns the indicators in the Prometheus text format."""
        return generate_latest(self._registry)


def health_routes(checks: Mapping[str, Check], registry: CollectorRegistry) -> list[web.RouteDef]:
    """Returns the health and metrics routes for the web application of a component. See `run_health_checks`."""
    indicators = HealthIndicators()

    async def probe(request: web.Request) -> web.Response:
        query = {name: request.query.getall(name) for name in request.query}
        result = run_health_checks(request.path, query, checks, indicators=indicators)
        return web.Response(text=result.text, status=result.code) if result else web.Response(status=404)

    async def metrics(request: web.Request) -> web.Response:
        return web.Response(body=generate_latest(registry), headers={"Content-Type": CONTENT_TYPE_LATEST})

    async def slis(request: web.Request) -> web.Response:
        return web.Response(body=indicators.render_metrics(), headers={"Content-Type": CONTENT_TYPE_LATEST})

    probes = []
    for name in PROBES:
        probes += [web.get(f"/{name}", probe), web.get(f"/{name}/{{check}}", probe)]
    return [*probes, web.get("/metrics", metrics), web.get("/metrics/slis", slis)]


def run_health_checks(
    path: str,
    query: Mapping[str, Sequence[str]],
    checks: Mapping[str, Check],
    *,
    is_public: bool = False,
    indicators: HealthIndicators | None = None,
) -> CheckResult | None:
    """Runs the health checks of a path and returns the response; None if there is no such check.

    As upstream: `ok` with status 200 if all checks pass, else 500 with a line per check. `?verbose` always lists the
    checks, `?exclude=NAME` skips one, and `/readyz/NAME` runs a single one. /livez and /healthz only check that the
    process responds; /readyz also runs `checks`. With `is_public` the response leaves out the reasons. `indicators`
    record the results, except for requests for a single check.
    """
    probe, _, single_check = path.strip("/").partition("/")
    selected = _select_checks(probe, single_check, checks)
    if single_check:
        return _run_single_check(selected[single_check]) if single_check in selected else None

    excluded = _excluded_checks(query.get("exclude", ()))
    lines = []
    has_failed = False
    for name, check in selected.items():
        if name in excluded or (name == _STORE_READINESS and _STORE in excluded):
            lines.append(f"[+]{name} excluded: ok")
            continue
        reason = check()
        if indicators:
            indicators.observe(probe, name, passed=not reason)
        if reason:
            has_failed = True
            lines.append(f"[-]{name} failed: {'reason withheld' if is_public else reason}")
        else:
            lines.append(f"[+]{name} ok")

    if not has_failed and "verbose" not in query:
        return CheckResult(200, "ok")
    if unknown_names := sorted(excluded - set(selected)):
        quoted_names = ", ".join(f'"{name}"' for name in unknown_names)
        lines.append(f"warn: some health checks cannot be excluded: no matches for {quoted_names}")
    lines.append(f"{probe} check {'failed' if has_failed else 'passed'}")
    return CheckResult(500 if has_failed else 200, "\n".join(lines) + "\n")


def _select_checks(probe: str, single_check: str, checks: Mapping[str, Check]) -> dict[str, Check]:
    """Returns the checks that a probe has."""
    selected: dict[str, Check] = {"ping": _always_healthy}
    for name, check in checks.items():
        is_requested = name == single_check and name in _LIVENESS_ON_REQUEST
        if probe == "readyz" or name in _LIVENESS or is_requested:
            selected[name] = check
    return selected


def _run_single_check(check: Check) -> CheckResult:
    reason = check()
    return CheckResult(500, f"internal server error: {reason}\n") if reason else CheckResult(200, "ok")


def runs_check(path: str, exclude: Sequence[str], name: str) -> bool:
    """Whether a request for `path` with these `exclude` parameters runs the readiness check `name`."""
    probe, _, single_check = path.strip("/").partition("/")
    if probe != "readyz":
        return probe in PROBES and single_check == name and name in _LIVENESS_ON_REQUEST
    if single_check:
        return name == (_STORE if single_check == _STORE_READINESS else single_check)
    return name not in _excluded_checks(exclude)


def _excluded_checks(exclude: Sequence[str]) -> set[str]:
    """Returns the names in the `exclude` parameters, each of which may list several, separated by commas."""
    return {name for value in exclude for name in value.split(",")}


def _always_healthy() -> str | None:
    return None
