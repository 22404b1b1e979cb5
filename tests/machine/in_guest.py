"""Runs one step of the tour within the stock guest, as root. tour.py starts it after each boot."""

import argparse
import sys
from collections.abc import Callable
from pathlib import Path

from tests.machine import checks, durability
from tests.machine.clusters import GuestCluster, require_guest, run
from tests.machine.steps import STEPS, Step


class Report:
    """Prints a line for each check. The step goes on after a failure, as a second run takes long."""

    def __init__(self, step: Step) -> None:
        self._step = step
        self.has_failed = False

    def check(self, function: Callable[..., str], *arguments: object) -> bool:
        clusters = [argument for argument in arguments if isinstance(argument, GuestCluster)]
        title = ", ".join([function.__name__.replace("_", " "), *(cluster.engine for cluster in clusters)])
        try:
            print(f"ok      {title}: {function(*arguments)}")
        except Exception as error:
            print(f"FAILED  {title}: {type(error).__name__}: {error}")
            self.has_failed = True
            for cluster in clusters:
                cluster.save_logs(self._step.name)
            return False
        return True


def run_step(report: Report, owner: str, step: Step, *, is_last: bool) -> None:
    clusters = []
    for engine in ("oci", "process"):
        cluster = GuestCluster(owner, engine)
        if report.check(checks.start, cluster, step) and report.check(durability.writer, cluster):
            _check_cluster(report, cluster, step)
            clusters.append(cluster)
    if not clusters:
        return
    if step.tries_daily_use:
        report.check(checks.logging_out, *clusters)
    if is_last:
        report.check(checks.deletion, *clusters)
    elif step.ends_with_power_cut:
        if step.loads_image:
            report.check(durability.new_image, clusters[0])
        report.check(durability.before_power_cut, *clusters)
    else:
        for cluster in clusters:
            durability.before_shutdown(cluster)


def _check_cluster(report: Report, cluster: GuestCluster, step: Step) -> None:
    if durability.was_shut_down(cluster):
        report.check(durability.after_shutdown, cluster)
    if durability.was_cut(cluster):
        report.check(durability.after_power_cut, cluster)
    report.check(checks.limits, cluster, step)
    if step.tries_daily_use:
        report.check(checks.readme_example, cluster)
        report.check(checks.service_name, cluster)
    if step.has_firewall and cluster.owner == "root":
        report.check(checks.nfs_volume, cluster)
        if cluster.engine == "oci":
            report.check(checks.internet, cluster)


def _prepare_machine(step: Step, owner: str, *, has_firewall: bool) -> None:
    if step.delegated_controllers:
        settings = Path("/run/systemd/system/user@.service.d/delegate.conf")
        settings.parent.mkdir(exist_ok=True)
        settings.write_text(f"[Service]\nDelegate=\nDelegate={step.delegated_controllers}\n")
        run("systemctl daemon-reload")
    run(f"loginctl {'enable' if step.has_linger else 'disable'}-linger {owner}")
    if has_firewall:
        rules = run("systemctl start docker; ufw --force enable; iptables -S")
        for rule in ("-P INPUT DROP", "-P FORWARD DROP", "-j DOCKER-USER"):
            assert rule in rules, rules


def main() -> int:
    require_guest()
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("owner")
    parser.add_argument("step")
    parser.add_argument("--firewall", action="store_true")
    parser.add_argument("--doctor-trials", action="store_true")
    parser.add_argument("--last", action="store_true")
    options = parser.parse_args()
    (step,) = (step for step in STEPS if step.name == options.step)
    report = Report(step)
    if options.doctor_trials:
        report.check(checks.doctor, options.owner)
    _prepare_machine(step, options.owner, has_firewall=step.has_firewall or options.firewall)
    run_step(report, options.owner, step, is_last=options.last)
    return 1 if report.has_failed else 0


if __name__ == "__main__":
    sys.exit(main())
