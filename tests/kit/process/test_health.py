"""Health as upstream's servers show it: each check by itself, and why it fails."""

import pytest

from minik8s.kit.process import health


def sick():
    return "no leader"


@pytest.mark.parametrize(
    ("path", "query", "code", "text"),
    [
        ("/readyz", {}, 500, "[+]ping ok\n[-]etcd failed: no leader\nreadyz check failed\n"),
        ("/readyz", {"exclude": ["etcd"]}, 200, "ok"),
        (
            "/readyz",
            {"exclude": ["etcd", "x"], "verbose": [""]},
            200,
            "[+]ping ok\n[+]etcd excluded: ok\n"
            'warn: some health checks cannot be excluded: no matches for "x"\nreadyz check passed\n',
        ),
        ("/readyz/etcd", {}, 500, "internal server error: no leader\n"),
        ("/readyz/ping", {}, 200, "ok"),
        ("/livez", {"verbose": [""]}, 200, "[+]ping ok\nlivez check passed\n"),
        ("/healthz", {}, 200, "ok"),
    ],
)
def test_health_output_matches_upstream(path, query, code, text):
    assert health.run_health_checks(path, query, {"etcd": sick}) == health.CheckResult(code, text)


def test_check_results_are_exposed_as_sli_metrics():
    indicators = health.HealthIndicators()
    for path in ("/readyz", "/readyz", "/livez", "/readyz/etcd"):
        health.run_health_checks(path, {"exclude": ["other"]}, {"etcd": sick, "other": sick}, indicators=indicators)
    shown = [line for line in indicators.render_metrics().decode().splitlines() if "etcd" in line or "livez" in line]
    assert [line for line in shown if "_created" not in line] == [
        'kubernetes_healthcheck{name="etcd",type="readyz"} 0.0',
        'kubernetes_healthcheck{name="ping",type="livez"} 1.0',
        'kubernetes_healthchecks_total{name="etcd",status="error",type="readyz"} 2.0',
        'kubernetes_healthchecks_total{name="ping",status="success",type="livez"} 1.0',
    ]


def test_public_health_output_withholds_reasons():
    found = health.run_health_checks("/readyz", {}, {"etcd": sick}, is_public=True)
    assert found and "[-]etcd failed: reason withheld\n" in found.text
    assert health.run_health_checks("/readyz/nothing", {}, {}) is None


@pytest.mark.parametrize(
    ("path", "exclude", "is_run"),
    [
        ("/readyz", [], True),
        ("/readyz", ["etcd"], False),
        ("/readyz", ["etcd-readiness"], True),
        ("/readyz/etcd-readiness", [], True),
        ("/readyz/log", [], False),
        ("/livez", [], False),
        ("/livez/etcd", [], True),
        ("/healthz/etcd", [], True),
    ],
)
def test_store_is_probed_for_exactly_the_requests_that_report_it(path: str, exclude: list[str], is_run: bool):
    checks = {"log": lambda: None, "etcd": sick, "etcd-readiness": sick}
    assert health.runs_check(path, exclude, "etcd") is is_run
    assert health.run_health_checks(path, {"exclude": exclude}, checks).code == (500 if is_run else 200)
