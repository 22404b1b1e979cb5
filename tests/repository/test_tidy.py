"""Conventions that are checked rather than remembered. Each failure says what to do instead."""

import ast
import functools
import itertools
import os
import pkgutil
import re
import tomllib
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

import click
import pytest

from minik8s.cli.main import GROUPS, main
from minik8s.cluster.plan.tasks import COMMANDS as PLANNED_COMMANDS
from minik8s.kubectl.root import COMMANDS as KUBECTL_COMMANDS
from tests.bench import sizes_commands
from tests.chaos.commands import catalog
from tests.helpers import destructive_calls, sharing_rules
from tests.helpers.syntax_trees import PACKAGE, ROOT, imports, modules, modules_of_tests, named_modules, statements

PAGES = (
    ROOT / "README.md",
    ROOT / "CONTRIBUTING.md",
    ROOT / "SECURITY.md",
    ROOT / "ADVISORIES.md",
    *sorted(page for page in (ROOT / "docs").rglob("*.md") if "writes this page from the" not in page.read_text()),
    *sorted(PACKAGE.rglob("*.md")),
    ROOT / "tests/README.md",
    ROOT / "tests/bench/README.md",
    ROOT / "tests/conformance/README.md",
    ROOT / "tests/machine/README.md",
    ROOT / "tests/sim/DESIGN.md",
)

# Package, or folder of `tools` → those that it may import. `cli` alone may import everything.
ALLOWED = {
    "wire": set(),
    "kit": set(),
    "api": {"kit"},
    "client": {"api", "kit", "wire"},
    "store": {"kit", "wire"},
    "control": {"client", "api", "kit", "wire"},
    "node": {"client", "api", "kit", "wire"},
    "kubectl": {"client", "api", "kit", "wire"},
    "components": {"timeline", "cluster", "store", "control", "node", "client", "api", "kit", "wire"},
    "kind": {"cluster", "control", "client", "api", "kit"},
    "operators": {"client", "api", "kit"},
    # It names `store` and `control` as modules that its supervisor loads before it forks, and reads stopped members.
    "cluster": {"store", "control", "node", "client", "api", "kit", "wire"},
    "cluster_copy": {"cluster", "store", "control", "node", "client", "api", "kit", "wire"},
    "why": {"control", "client", "api", "kit"},
    "timeline": {"cluster", "store", "client", "api", "kit"},
    "ui": {"client", "store", "timeline", "why", "cluster", "api", "kit"},
    "install": {"client", "cluster", "kubectl", "node", "api", "kit"},
    "verify": {"kit"},
    "recording": {"verify", "testing", "cluster", "store", "kit", "wire"},
    "harness": {"client", "testing", "install", "timeline", "cluster", "api", "kit"},
    "sweep": {"client", "harness", "why", "testing", "install", "timeline", "cluster", "api", "kit"},
    "rehearsal": {
        "client",
        "harness",
        "testing",
        "install",
        "why",
        "timeline",
        "cluster",
        "cluster_copy",
        "kubectl",
        "api",
        "kit",
    },
    "cli": {
        "components",
        "kind",
        "verify",
        "recording",
        "cluster_copy",
        "rehearsal",
        "sweep",
        "harness",
        "testing",
        "install",
        "why",
        "ui",
        "timeline",
        "cluster",
        "kubectl",
        "store",
        "control",
        "node",
        "client",
        "api",
        "kit",
        "wire",
    },
    "testing": {
        "client",
        "kind",
        "cluster_copy",
        "install",
        "ui",
        "why",
        "timeline",
        "cluster",
        "kubectl",
        "store",
        "api",
        "kit",
        "wire",
    },
}
# Siblings that meet only at the API or at CRI, never by import.
INDEPENDENT = {
    "control": {"apiserver", "scheduler", "controllers", "metrics", "cloud", "csi"},
    "node": {"kubelet", "runtime", "cni", "proxy", "policy", "dns", "ingress", "disks"},
}
# Package → its parts (folders and files), bottom first: a part imports from those before it. The star is the place of
# all that are not named: what is before it imports none of them, and they import nothing that is after it.
ORDER = {
    "api": "kind encoding * syntax query request kinds patches nodes compute_resources volumes fault_injection",
    "cli": "options * etcd kind",
    "components": "options * etcd",
    "client": "blocking transport client * context manager",
    "cluster": """
        processes directory clients inside loadbalancer plan addons startup teardown conversion changes machines
        backups snapshots * faults
    """,
    "cluster/addons": "* gateway_api",
    "tools/cluster_copy": "errors sources copy_plan documents source_addresses stored_form draft repairs *",
    "tools/cluster_copy/sources": "contents limits copied_kinds formats *",
    "control/apiserver": """
        table_columns resource metrics storage encryption bodies
        request cel rules schemas resources removed_versions runtime_config resource_registry
        version_conversion fields reads
        webhooks authn authz
        admission writes extensions recent_writes handler
        fairness audit request_lifecycle streams faults
        virtual_resources aggregation rest grpc_errors grpc_health grpc
        builtin_objects core server in_process
    """,
    "control/apiserver/admission": "* dynamic enabled_plugins chain_builder",
    "control/cloud": "context provider providers * manager",
    "control/controllers": """
        shared access autoscaling garbage_collection namespaces nodes volumes devices network workloads
        storage_migration manager
    """,
    "control/csi": "context storage_class_parameters topology snapshot_kinds * manager",
    "control/scheduler": """
        affinity pod_info config devices * plugins queueing_hints extenders profile volume_ties volume_binder
        device_binder node_fit_explanations scheduling_attempts scheduler
    """,
    "tools/install": """
        errors outer_servers mirrored_files stream_copies lookup_server manifest_lookup render_programs helm_charts
        chart_dependencies stand_ins olm_bundles manifest_rendering
        certificate_issuing cert_manager repository_files samples dockerfile container_replacement
        installation_plan project manifest_repair inferred_definitions foreign_kinds makefile image_command
        usual_places manifest_discovery program_discovery sample_discovery
        sample_references sample_candidates sample_repair
        apply_objects enter_sandbox hide_files sandbox_process sandbox user_settings pod_files local_pod operator_runner
        flags
    """,
    "tools/why": "answers objects references logs storage programs scheduling workloads network * surveys",
    "kit": "linux netlink time data crypto net process rootless machine rpc spdy",
    "kubectl": """
        command_line command_context manifests configmap_secret_data kustomize resource_arguments output
        * create container_attach describers commands completion_words root click_command fork_server
    """,
    "node/dns": "* handlers resolver server dns",
    "node/ingress": "http reverse_proxy ingresses gateway ingress",
    "node/ingress/gateway": "* nginx controller",
    "node/ingress/http": "* http1 http2",
    "node/ingress/reverse_proxy": "* nginx",
    "node/kubelet": """
        peer_roots state_files runtime spec lifecycle logs probes volumes images devices pods node pod_eviction
        pod_admission server config subsystems * kubelet
    """,
    "node/kubelet/volumes": "* iscsi csi",
    "node/proxy": "* proxy",
    "node/runtime": """
        errors pod_addresses state id_prefixes isolation_warning images cdi engines image_builder
        * streaming service server
    """,
    "node/runtime/engines": """
        * limits fake oci rootless_images confined process
    """,
    "node/runtime/engines/oci": "cni plugins *",
    "testing/tools/rehearsal": "errors observation setup verdict runs events reports production_runs rehearsal flags",
    "store": """
        errors etcd_version write_ids steps step_runner protobuf_encoding initial_cluster state raft etcd_data
        cluster_record predecessors successor_check join_rules joining consensus backups services in_process_store
        servers member election_report election_text client embedded
    """,
    "store/raft": """
        errors cluster_configuration config leader_silence election frames snapshots journal messages election_events
        election_history pysyncobj_loader pysyncobj_seam life peers replication_pacing replicator apply_scheduler
        unanswered_heartbeats core * node
    """,
    "testing/tools/sweep": """
        observation setup undisturbed_runs specs checks disturbances runs verdict reports
        baseline_cache baseline_learning obstacles disturbance_runner * sweep known_findings decorator project
    """,
    "testing": "* cluster tools plugin_options plugin_isolation plugin_reports plugin_cluster plugin",
    "testing/tools": "* recording harness sweep rehearsal",
    "tools": "verify timeline why ui cluster_copy install kind",
}
GRPC_ADAPTERS = {
    "cluster/clients/store_members.py",
    "cluster/faults/outage.py",
    "store/client/grpc_transports.py",
}


def layer_of(module: str) -> tuple[str, str]:
    """The layer of a module, by its dotted name below `minik8s`, and the part of that layer which it lies in."""
    parts = module.split(".")
    for index, (part, following) in enumerate(itertools.pairwise(parts)):
        if part == "tools" and following in ALLOWED:
            parts = parts[index + 1 :]
            break
    return parts[0], parts[1] if len(parts) > 1 else ""


def layer_violations(place: str, tree: ast.Module) -> list[str]:
    """Imports in the module at `place` that break the layers. Within a package, ORDER decides."""
    own, part = layer_of(place.removesuffix(".py").replace("/", "."))
    violations = []
    for name, line in (*names_imported(tree), *named_modules(tree)):
        if not name.startswith("minik8s."):
            continue
        other, other_part = layer_of(name.removeprefix("minik8s."))
        is_within = other == own or name.startswith(f"minik8s.{own}.")
        if not is_within and other not in ALLOWED[own]:
            violations.append(f"{place}:{line}: {own} must not import {other}; it may import {sorted(ALLOWED[own])}")
        independent = INDEPENDENT.get(own, set())
        if other == own and part in independent and other_part in independent - {part}:
            violations.append(f"{place}:{line}: {part} and {other_part} meet at the API, not by import")
    return violations


def test_packages_import_only_from_lower_layers():
    assert [violation for place, tree in modules() for violation in layer_violations(place, tree)] == []


def test_sweep_disturbances_do_not_import_the_modules_that_compare_results():
    verdicts = (
        "minik8s.testing.tools.sweep.observation.differences",
        "minik8s.testing.tools.sweep.observation.difference_kinds",
    )
    found = [
        f"{place}:{line}: move what finds or selects a difference to an Expectation in sweep/checks"
        for place, tree in modules()
        for name, line in imports(tree)
        if place.startswith("testing/tools/sweep/disturbances/") and name in verdicts
    ]
    assert found == []


@pytest.mark.parametrize(
    "source",
    [
        "from minik8s.components import kubelet",
        "from minik8s import components",
        "lazy import minik8s.components.kubelet",
        "lazy from minik8s.components.kubelet import command",
        "def late():\n    import minik8s.components.kubelet",
        "run([*PYTHON, '-m', 'minik8s.components.kubelet'])",
        "import_module(f'minik8s.components.{name}')",
        "CODE = 'from minik8s.components.kubelet import command; command()'",
    ],
)
def test_layer_check_detects_an_import_that_runs_upwards(source: str):
    (violation,) = layer_violations("cluster/x.py", ast.parse(source))
    assert "cluster must not import components" in violation


def test_programs_are_handed_to_clusters_from_components():
    programs = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["entry-points"]["minik8s.programs"]
    assert programs == {name: f"minik8s.components.{name}:command" for name in programs}
    assert {*PLANNED_COMMANDS} <= programs.keys() <= {path.stem for path in (PACKAGE / "components").glob("*.py")}


def test_layer_check_keeps_components_apart():
    assert layer_violations("node/proxy/x.py", ast.parse("import minik8s.node.kubelet.runtime.cri"))
    assert not layer_violations("node/proxy/x.py", ast.parse("import minik8s.client.informer"))


def names_imported(tree: ast.Module) -> Iterator[tuple[str, int]]:
    """(dotted name, line) of everything that is imported: `from a import b` as `a.b`."""
    for node in statements(tree):
        if isinstance(node, ast.Import | ast.ImportFrom):
            start = f"{node.module}." if isinstance(node, ast.ImportFrom) else ""
            yield from ((start + alias.name, node.lineno) for alias in node.names)


@functools.cache
def imported() -> dict[str, dict[str, int]]:
    """Module → the modules it imports, each with a line; all as paths below `minik8s`."""
    trees = {place.removesuffix(".py").removesuffix("/__init__"): tree for place, tree in modules()}
    found: dict[str, dict[str, int]] = {place: {} for place in trees}
    for place, tree in trees.items():
        for name, line in names_imported(tree):
            module = name.removeprefix("minik8s.").replace(".", "/")
            if name.startswith("minik8s."):  # `from package import module` names a module, or something in one.
                found[place].setdefault(module if module in trees else str(Path(module).parent), line)
    return found


def parts_in_order(package: str) -> dict[str, int]:
    """The parts of a package that have a place, and its number; `*` is that of the others."""
    return {part: number for number, part in enumerate(ORDER[package].split())}


def upward_imports(package: str, imports_of: dict[str, dict[str, int]]) -> Iterator[str]:
    """Imports within a package from a part that comes later."""
    places = parts_in_order(package)
    for module, targets in imports_of.items():
        for target, line in targets.items():
            if not (module.startswith(f"{package}/") and target.startswith(f"{package}/")):
                continue
            part, other = (each.removeprefix(f"{package}/").split("/")[0] for each in (module, target))
            if part != other and places.get(other, places.get("*", -1)) > places.get(part, places.get("*", -1)):
                yield (
                    f"{module}.py:{line}: {part} comes before {other} in {package}, so it must not import {target}. "
                    f"Move what both need into a part before them, hand it in, or name a Protocol of what is needed"
                )


def circles(imports_of: dict[str, dict[str, int]]) -> list[str]:
    """Modules that import each other, if only by way of others: each circle as one line."""
    rest = {module: set(targets) - {module} for module, targets in imports_of.items()}
    while free := {module for module, targets in rest.items() if not targets & rest.keys()}:
        rest = {module: targets for module, targets in rest.items() if module not in free}
    found = []
    while rest:  # Each of these leads to another one, so that a walk comes back to where it was.
        walk = [next(iter(rest))]
        while walk.count(walk[-1]) == 1:
            walk.append(min(rest[walk[-1]] & rest.keys()))
        found.append(" imports ".join(walk[walk.index(walk[-1]) :]))
        rest = {module: targets for module, targets in rest.items() if module not in walk}
        while free := {module for module, targets in rest.items() if not targets & rest.keys()}:
            rest = {module: targets for module, targets in rest.items() if module not in free}
    return found


def test_modules_of_a_package_import_only_in_their_declared_order():
    assert [violation for package in ORDER for violation in upward_imports(package, imported())] == []


def test_declared_import_order_lists_every_module_and_no_missing_one():
    folders = [Path(place).parent for place, _ in modules() if place.endswith("/__init__.py") and place.count("/") > 1]
    without_star = {package for package in ORDER if "*" not in parts_in_order(package)}
    files = [Path(place).with_suffix("") for place in imported() if Path(place).parent.as_posix() in without_star]
    lost = [
        f"say in ORDER where {part.name} stands among the parts of {part.parent}"
        for part in sorted({*folders, *files})
        if (package := part.parent.as_posix()) not in INDEPENDENT
        and (package not in ORDER or part.name not in parts_in_order(package))
    ]
    gone = [
        f"ORDER has a place for {package}/{part}, which is not there"
        for package in ORDER
        for part in parts_in_order(package).keys() - {"*"}
        if not is_there(f"{package}/{part}", PACKAGE)
    ]
    assert lost + gone == []


def test_there_are_no_import_cycles():
    assert circles(imported()) == []


def test_import_order_check_detects_a_violation():
    upward = {"control/apiserver/request/users": {"control/apiserver/authn/service_account_tokens": 7}}
    (violation,) = upward_imports("control/apiserver", upward)
    assert violation.startswith("control/apiserver/request/users.py:7: request comes before authn")
    assert not [*upward_imports("control/apiserver", {"control/apiserver/server": {"control/apiserver/core": 1}})]


def test_import_cycle_check_detects_a_cycle():
    found = circles({"a": {"b": 1}, "b": {"c": 1}, "c": {"b": 1, "d": 1}, "d": {}})
    assert found == ["b imports c imports b"]


def test_only_the_adapters_import_grpc():
    seen = {
        place
        for place, tree in modules()
        for name, _ in imports(tree)
        if name.split(".")[0].startswith("grpc") and not place.startswith("cli/")
    }
    assert seen - GRPC_ADAPTERS == set(), "gRPC is confined to the adapter files"


def test_only_raft_imports_pysyncobj():
    seen = {place for place, tree in modules() for name, _ in imports(tree) if name.split(".")[0] == "pysyncobj"}
    assert all(place.startswith("store/raft/") for place in seen), seen


def test_one_module_uses_the_private_names_of_pysyncobj():
    users = [path.name for path in (PACKAGE / "store").rglob("*.py") if "_SyncObj__" in path.read_text()]
    assert users == ["pysyncobj_seam.py"], "give the operation a name in pysyncobj_seam.py"


def test_time_and_randomness_are_injected():
    banned = {"time", "uuid"}
    violations = [
        f"{place}:{line}: take a kit.clock.Clock or a random.Random instead of importing {name}"
        for place, tree in modules()
        for name, line in imports(tree)
        if name in banned
        and not place.startswith(
            (
                "kit/",
                "cli/",
                "client/blocking/",
                "components/",
                "tools/kind/",
                "cluster/",
                "tools/cluster_copy/",
                "kubectl/",
                "testing/",
                "tools/install/",
            )
        )
    ]
    for place, tree in modules():
        if place.startswith(
            (
                "kit/",
                "cli/",
                "client/blocking/",
                "components/",
                "tools/kind/",
                "cluster/",
                "kubectl/",
                "testing/",
                "tools/install/",
            )
        ):
            continue
        if not re.search(r"\b(random|os)\.", (PACKAGE / place).read_text()):
            continue
        for node in ast.walk(tree):
            if isinstance(node, ast.Attribute) and isinstance(node.value, ast.Name):
                dotted = f"{node.value.id}.{node.attr}"
                # The class random.Random names a type; the module's functions share hidden state.
                if node.value.id == "random" and node.attr != "Random":
                    violations.append(f"{place}:{node.lineno}: {dotted}: take a random.Random")
                # The first is a program of its own, and the second is part of users' programs.
                readers = ("node/runtime/engines/exact_environment.py", "store/client/settings.py")
                readers += ("kit/process/python_command.py",)
                if dotted == "os.environ" and place not in readers:
                    violations.append(f"{place}:{node.lineno}: the environment is read in cli/ and cluster/ only")
    assert violations == []


def test_tests_use_the_shared_clock_wait_and_import_helpers():
    folders = "|".join(path.stem for path in (ROOT / "tests").iterdir())
    instead = {
        rf"^ *from (\.|({folders})\b)": "import what tests share by its whole name: from tests.…",
        r"^ *def (now|monotonic)_s\(": "take a tests.helpers.clocks.HandClock",
        r"^ +while (?!True).*:\n *(await )?(\w+\.)?sleep\((?!0\))[\d.]+\)$": "use `until` of tests.helpers.waiting",
    }
    violations = [
        f"{path.relative_to(ROOT)}: {found[0].strip()}: {what}"
        for path in sorted((ROOT / "tests").rglob("*.py"))
        if path.name != "clocks.py"
        for pattern, what in instead.items()
        for found in re.finditer(pattern, path.read_text(), re.MULTILINE)
    ]
    assert violations == []


def twice(text: str) -> list[str]:
    """Constants that a module gives two values: the later one hides the other."""
    given = re.findall(r"^(_?[A-Z][A-Z0-9_]*)(?:: [^=\n]*)? = ", text, re.MULTILINE)
    return sorted({name for name in given if given.count(name) > 1})


def test_no_constant_is_defined_twice_in_a_module():
    paths = [*PACKAGE.rglob("*.py"), *(ROOT / "tests").rglob("*.py")]
    found = {str(path.relative_to(ROOT)): twice(path.read_text()) for path in paths}
    assert {path: names for path, names in found.items() if names} == {}
    assert twice("A = 1\nB = 2\nA: int = 3") == ["A"]


def test_each_destructive_call_has_a_row_on_the_design_page():
    needed = Counter()
    for place, tree in modules():
        if place.startswith(destructive_calls.FOLDERS):
            needed += destructive_calls.rows_needed(Path(place).stem, tree)
    rows, page = destructive_calls.rows(), destructive_calls.PAGE.relative_to(ROOT)
    assert list(needed - rows) == [], f"use client.victims.Victim, and give its reason and guard a row in {page}"
    assert sorted(rows.keys() - needed.keys()) == [], f"remove these rows from {page}"


def test_destructive_call_check_detects_each_form():
    def needed(body: str) -> int:
        return destructive_calls.rows_needed("module", ast.parse(f"def act():\n    {body}"))["module.act"]

    assert needed("Victim.unchanged(PODS, pod); self._client.delete(PODS, name); writes.delete(PODS, name)") == 3
    assert needed("client.create_subresource(PODS, name, 'eviction', body); csi.DeleteVolumeRequest()") == 2
    assert needed("return {'metadata': {'finalizers': left or None}, 'spec': {'claimRef': None}}") == 1
    assert needed("queue.delete(key); return {'finalizers': [*finalizers, FINALIZER]}") == 0


def command_names(command: click.Command, words: str) -> Iterator[str]:
    if isinstance(command, click.Group) and words != "kubectl":
        context = click.Context(command)
        for name in command.list_commands(context):
            yield from command_names(command.get_command(context, name), f"{words} {name}")
    else:
        yield words


def test_every_command_is_listed_for_the_check_of_commands():
    *for_users, _components = GROUPS.values()
    names = set()
    for name in itertools.chain(*for_users, ["store"]):
        names.update(command_names(main.get_command(click.Context(main), name), name))
    lines = [*(case.line for case in catalog.CASES.values()), *itertools.chain(*catalog.REFUSED.values())]
    lines += [*catalog.READING, *catalog.NOT_TRIED]
    missing = [name for name in sorted(names) if not any(f"{line} ".startswith(f"{name} ") for line in lines)]
    assert missing == [], "list it in tests/chaos/commands/catalog.py: as a case if it changes a cluster"
    assert set(catalog.NOT_TRIED) <= names

    names |= {f"kubectl {name}" for name, _ in KUBECTL_COMMANDS}
    timed = [*sizes_commands.COMMANDS, *sizes_commands.NETWORK_COMMANDS]
    lines = [*(each.line for each in timed), *itertools.chain(*sizes_commands.LEFT_OUT.values())]
    untimed = [name for name in sorted(names) if not any(f"{line} ".startswith(f"{name} ") for line in lines)]
    assert untimed == [], "list it in tests/bench/sizes_commands.py"


def test_source_does_not_call_eval_exec_pickle_load_or_a_shell():
    banned = re.compile(r"(?<!def )\b(pickle\.loads?|yaml\.(load|unsafe_load)|shell=True|eval\(|exec\(|os\.system)\b")
    violations = [
        f"{path.relative_to(ROOT)}:{number}: {line.strip()}"
        for path in sorted(PACKAGE.rglob("*.py"))
        if "wire" not in path.parts
        for number, line in enumerate(path.read_text().splitlines(), 1)
        if banned.search(line) and not line.lstrip().startswith(("#", '"'))
    ]
    assert violations == []


def test_trees_are_deleted_in_one_place():
    deletion = re.compile(r'\brmtree\b|"rm", "-\w*[rR]|\brm -\w*[rR]')
    violations = [
        f"{place}: {found[0]}: it recurses or enters mounts: use kit.linux.file_trees.delete_tree"
        for place, _ in modules()
        if (found := deletion.search((PACKAGE / place).read_text()))
    ]
    assert violations == []


def test_yaml_is_written_only_by_the_shared_writer():
    writer = re.compile(r"\byaml\.((safe_)?dump|serialize|emit)|\b\w*Dumper\b|^from yaml\b", re.MULTILINE)
    violations = [
        f"{path.relative_to(ROOT)}: {found[0]}: Go may misread its text: use api.encoding.yaml_writer.dump_yaml"
        for path in sorted(PACKAGE.rglob("*.py"))
        if path != PACKAGE / "api/encoding/yaml_writer.py" and (found := writer.search(path.read_text()))
    ]
    assert violations == []


def test_http_sessions_and_tls_contexts_are_created_only_by_the_shared_helpers():
    instead = {
        r"\bClientSession\(": "open it with kit.http_client.open_session",
        r"\btrust_env\b(?!=False)": "it sends passwords of ~/.netrc: name proxies by kit.proxies",
        r"\bcreate_default_context\(": "make it with kit.tls.trusting",
    }
    violations = [
        f"{path.relative_to(ROOT)}: {found[0]}: {what}"
        for path in sorted(PACKAGE.rglob("*.py"))
        if path.relative_to(PACKAGE).as_posix() not in ("kit/net/http_client.py", "kit/crypto/tls.py")
        for pattern, what in instead.items()
        for found in re.finditer(pattern, path.read_text())
    ]
    assert violations == []


# What the source says once: the pattern of a copy → the file of the original, and what to use.
SAID_ONCE = {
    r"^_?Document\b.* = ": ("api/documents.py", "Document"),
    r"%Y-%m-%dT%H:%M:%S(\.%f)?Z": ("kit/time/clock.py", "rfc3339 or micro_rfc3339"),
    r"^def _?(name|namespace|labels|annotations|metadata|spec|status|phase|node|controller|containers|pod_template)_of"
    r"\(\w+: Document\)": ("api/documents.py", "the reader of that name"),
    r"^def _?(find_condition|conditions?_of|condition_status|is_condition_true)\(document: Document"
    r'|"status".*"conditions".* if \w+(\["type"\]|\.get\("type"\)) ==': ("api/documents.py", "find_condition"),
    r"^def _?is_(pod_|node_)?ready\((document|pod|node): Document\) -> bool:"
    r'|== "Ready" and .*status.* == "True"': ("api/documents.py", "is_ready"),
    r'"Succeeded", "Failed"|"Failed", "Succeeded"': ("api/documents.py", "has_ended or FINAL_PHASES"),
    r'for .* if \w+\.get\("controller"\)|\.get\("controller"\):\s+return': ("api/documents.py", "controller_of"),
    r'\.get\("jobTemplate"\)|\["jobTemplate"\]\["spec"\]\["template"\]': ("api/documents.py", "pod_template_of"),
    r'\("Deployment", "(StatefulSet", "DaemonSet|DaemonSet", "StatefulSet)"\)'
    r'|"ReplicationController", .*"Job"\)': ("api/documents.py", "ROLLED_OUT_KINDS or WORKLOAD_KINDS"),
    r'\.get\("lastTransitionTime"(, now\)|\) or now)': ("api/conditions.py", "transition_time"),
}


def test_shared_definitions_are_not_copied():
    sources = {place: (PACKAGE / place).read_text() for place, _ in modules()}
    violations = []
    for pattern, (original, name) in SAID_ONCE.items():
        places = [place for place, text in sources.items() if re.search(pattern, text, re.MULTILINE)]
        assert original in places
        violations += [f"{place}: use {name} of {original}" for place in places if place != original]
    assert violations == []


# A line that tests the beginning of a path reads a request, and makes none.
SPELLED_PATH = re.compile(r"""^(?!.*startswith\().*["']/(api/(v1|\{)|apis/[\w{])""", re.MULTILINE)


def test_commands_and_tools_name_kinds_instead_of_spelling_paths():
    # kubectl finds its resources by discovery, and starts faster without the models of kinds.
    others = ("api/", "client/", "control/", "kubectl/", "node/")
    places = [place for place, _ in modules() if not place.startswith(others)]
    spelling = [place for place in places if SPELLED_PATH.search((PACKAGE / place).read_text())]
    assert spelling == [], "use Kind.path or resource_path of api/kind.py"


def test_spelled_path_check_detects_each_form():
    forms = ('"/api/v1/nodes"', 'f"/api/{version}"', '"/apis/apps/v1/daemonsets"', "f'/apis/{group}/v1'")
    assert all(map(SPELLED_PATH.search, forms))
    assert not SPELLED_PATH.search('api.get("/apis")\npath.startswith("/apis/apps/")')


def test_subprocesses_do_not_import_from_their_working_directory():
    lines = ((path, line) for path in PACKAGE.rglob("*.py") for line in path.read_text().splitlines())
    violations = [
        f"{path.relative_to(ROOT)}: {line.strip()}" for path, line in lines if re.search(r'executable, "-[cm]', line)
    ]
    assert violations == [], "begin with kit.python.PYTHON"


def test_only_allowed_top_level_packages_exist_and_no_module_is_named_like_utils():
    packages = [*PACKAGE.glob("*/__init__.py"), *PACKAGE.glob("**/tools/*/__init__.py")]
    assert sorted(path.parent.name for path in packages) == sorted([*ALLOWED, "tools"])
    assert not [path for path in PACKAGE.rglob("*.py") if path.stem in {"utils", "common", "helpers", "misc", "base"}]


# Names that several packages use in the same sense, or that upstream's configuration files and protocols have.
SHARED_NAMES = frozenset(
    "Change ClientConnection Cluster Config Configuration Grant Identity Index Key LeaderElection Plan Program "  # noqa: SIM905
    "Provider Requirement State Store StoreClient StoreError Watch WatchStream Watcher".split()
)


def test_public_class_names_are_unique_across_packages():
    packages: dict[str, set[str]] = {}
    for place, tree in modules():
        parts = place.split("/")
        package = "/".join(parts[:2]) if parts[0] in {"control", "node", "tools"} else parts[0]
        if package == "tools/verify":
            package = "store"  # It models the store, with the same names.
        for node in tree.body:
            if isinstance(node, ast.ClassDef) and not node.name.startswith("_"):
                packages.setdefault(node.name, set()).add(package)
    shared = {name: sorted(users) for name, users in packages.items() if len(users) > 1 and name not in SHARED_NAMES}
    assert shared == {}, "give the newer class a name that says more"


def test_no_test_file_is_imported():
    violations = []
    for place, tree in modules_of_tests(containing=r"(?<!def )\btest_"):
        for name, line in sharing_rules.imported_test_files(tree):
            violations.append(f"tests/{place}:{line}: {name}")
    assert violations == [], "move what is shared into a module beside the test file, and name that for what it holds"


@pytest.mark.parametrize(
    ("source", "is_refused"),
    [
        ("from tests.tools.ui.test_render import MARKUP", True),
        ("from tests.test_tidy import *", True),
        ("from tests.tools.ui import documents, test_render as other", True),
        ("import json, tests.tools.ui.test_render", True),
        ("from . import test_render", True),
        ("from ..ui.test_render import MARKUP", True),
        ("def late():\n    import test_render", True),
        ("markup = importlib.import_module('tests.tools.ui.test_render').MARKUP", True),
        ("pytest_plugins = ['tests.tools.ui.test_render']", True),
        ("from tests.testing import projects", False),
        ("from aiohttp.test_utils import TestServer", False),
    ],
)
def test_import_check_detects_each_spelling(source: str, is_refused: bool):
    assert any(sharing_rules.imported_test_files(ast.parse(source))) == is_refused


def test_pods_nodes_and_deployments_come_from_the_shared_builders():
    found = set()
    for place, tree in modules_of_tests(containing=r'def (?!test_)\w*(pod|node|deployment)|"(Pod|Node|Deployment)"'):
        if not place.startswith(sharing_rules.EXEMPT):
            found |= {f"{place}: {name}" for name in sharing_rules.builders(tree)}
    listed = set()
    for place, (names, _) in sharing_rules.OWN_BUILDERS.items():
        listed |= {f"{place}: {name}" for name in names.split()}
    assert found - listed == set(), (
        "use tests/helpers/factories.py, or call it from a function that is named for what it adds"
    )
    assert listed - found == set(), "delete these from OWN_BUILDERS in tests/helpers/sharing_rules.py"


@pytest.mark.parametrize(
    ("source", "is_refused"),
    [
        ("def pod(): return make_pod()", True),
        ("def _make_node(): ...", True),
        ("def ready_pod(): return convert({'metadata': {}, 'status': {}}, Pod)", True),
        ("def web(): return {'kind': 'Deployment', 'metadata': {}, 'spec': {}}", True),
        ("def ready_pod(): return make_pod(node='n1')", False),
        ("def web(): return {'kind': 'Service', 'metadata': {}, 'spec': {}}", False),
        ("@pytest.fixture\ndef node(): return SharedNode()", False),
    ],
)
def test_builder_check_detects_each_form(source: str, is_refused: bool):
    assert any(sharing_rules.builders(ast.parse(source))) == is_refused


def test_every_class_has_a_docstring():
    short = [
        f"{place}: {node.name}: {text}"
        for place, tree in modules()
        for node in tree.body
        if isinstance(node, ast.ClassDef) and not node.name.startswith("_")
        if len((text := ast.get_docstring(node) or "").split()) < 5 and not place.startswith("api/")
    ]
    assert short == [], "write what an object of the class represents or does: five words at least"


def test_every_module_has_a_docstring():
    assert [place for place, tree in modules() if not ast.get_docstring(tree)] == []


def test_files_named_in_the_source_exist():
    """Some modules run others as programs, by their path."""
    files = {path.name for folder in ("src", "tests", "scripts") for path in (ROOT / folder).rglob("*.py")}
    files |= {"operator.py", "setup.py"}  # files of users
    lost = [
        f"{path.relative_to(PACKAGE)}: {name}"
        for path in PACKAGE.rglob("*.py")
        for name in re.findall(r"\w+\.py\b", path.read_text())
        if name not in files
    ]
    assert lost == [], "give the file's present name"


def prose(page: Path) -> str:
    """A page without its blocks of code."""
    return re.sub(r"^```.*?^```$", "", page.read_text(), flags=re.MULTILINE | re.DOTALL)


def anchors(page: Path) -> set[str]:
    """What links to the headings of a page end in, and the anchors of sections that have moved elsewhere."""
    headings = re.findall(r"^#+ (.*)$", prose(page), re.MULTILINE)
    headings += re.findall(r'<a id="([\w-]+)">', prose(page))
    return {re.sub(r"[^\w -]", "", heading).lower().replace(" ", "-") for heading in headings}


def test_doc_pages_contain_no_dates():
    dates = [
        f"{page.relative_to(ROOT)}: {date}: history belongs into commits and CHANGELOG.md"
        for page in PAGES
        for date in re.findall(r"\b20\d\d-\d\d-\d\d\b", page.read_text())
    ]
    assert dates == []


def test_links_in_docs_point_to_existing_files_and_headings():
    violations = []
    for page in (*PAGES, ROOT / "CHANGELOG.md"):
        for target in re.findall(r"\]\((?!https?:)([^)\s]+)\)", prose(page)):
            path, _, anchor = target.partition("#")
            place = (page.parent / path).resolve() if path else page
            if not place.exists() or (anchor and anchor not in anchors(place)):
                violations.append(f"{page.relative_to(ROOT)}: {target}")
        sections = re.findall(r"^(?:#+ |\*\*)([^*\n]+)", prose(page), re.MULTILINE)
        for name in re.findall(r'see "([^"]+)"', prose(page)):
            if not any(section.startswith(name) for section in sections):
                violations.append(f"{page.relative_to(ROOT)}: see {name!r}")
    assert violations == []


def test_the_index_of_the_docs_lists_every_page():
    index = ROOT / "docs/README.md"
    linked = {index.parent / path for path in re.findall(r"\]\(([\w/-]+\.md)\)", index.read_text())}
    assert set(index.parent.rglob("*.md")) - linked == {index}


def test_pages_of_the_guide_are_short():
    guide = [*ROOT.glob("docs/*.md"), *ROOT.glob("docs/tutorials/*.md")]
    too_long = [page.name for page in guide if len(page.read_text().split()) > 1800]
    assert too_long == [], "move details and exceptions to docs/reference"


def test_pages_named_in_the_source_exist():
    violations = []
    for file in (*PACKAGE.rglob("*.py"), *ROOT.glob("docs/examples/*.*"), *ROOT.glob("scripts/*")):
        text = file.read_text() if file.is_file() else ""
        for path, anchor in re.findall(r"(?<!/)\b(docs/[\w/-]+\.md)(?:#([\w-]+))?", text):
            if not (ROOT / path).exists() or (anchor and anchor not in anchors(ROOT / path)):
                violations.append(f"{file.relative_to(ROOT)}: {path} {anchor}")
    assert violations == []


def modules_named(pattern: str, text: str) -> Iterator[str]:
    """What a pattern finds in a text; `a/{b,c}` is `a/b` and `a/c`."""
    for found in re.findall(pattern, text):
        parts = [part.split(",") for part in re.split(r"[{}]", found)]
        yield from map("".join, itertools.product(*parts))


def is_there(name: str, *folders: Path) -> bool:
    """Whether one of the folders has such a module, package or file."""
    return any((folder / f"{name}{ending}").exists() for folder in folders for ending in ("", ".py"))


def lost_names(page: Path) -> Iterator[str]:
    """What a page calls by the name of a module or test, and is none."""
    text = prose(page)
    above = [folder for folder in page.parents if folder.is_relative_to(ROOT)]
    for path in modules_named(r"`([a-z0-9_{},]+(?:/[a-z0-9_{},]+)+(?:\.py)?)`", text):
        folders = [folder for folder in (*above, PACKAGE) if (folder / path.split("/")[0]).is_dir()]
        if folders and not is_there(path, *folders) and Path(path).stem not in names_of_tests():
            yield path
    for table in re.findall(r"^\| (?:file|where) \|.*\n\|[-|]+\n((?:\|.*\n)+)", text, re.MULTILINE):
        first_column = "".join(row.split("|")[1] for row in table.splitlines())
        yield from (name for name in modules_named(r"`([^`]+)`", first_column) if not is_there(name, page.parent))
    yield from (name for name in re.findall(r"`(test_\w+)[^`]*`", text) if name not in names_of_tests())


@functools.cache
def names_of_tests() -> frozenset[str]:
    """The names of all tests, and of the modules they are in."""
    files = list((ROOT / "tests").rglob("test_*.py"))
    return frozenset(
        {file.stem for file in files}
        | {name for file in files for name in re.findall(r"def (test_\w+)", file.read_text())}
    )


def test_modules_and_tests_named_in_docs_exist():
    written_by_readers = ROOT / "docs/contributing/extending.md"  # `test_extending` follows what stands there.
    violations = [
        f"{page.relative_to(ROOT)}: {name}" for page in PAGES if page != written_by_readers for name in lost_names(page)
    ]
    assert violations == []


# Names of other projects, and examples, that stand in backticks although our code does not contain them.
FOREIGN_NAMES = frozenset(
    """
    GatewayFrontendClientCertificateValidationInsecureFallback XListType frombuf intern
    loadbalance patchMergeKey patchStrategy pivot_root run_podsandbox sigtimedwait sock_accept stacktrace
    streamingConnectionIdleTimeout tsc kubectl_version binfmt_misc
    CONTAINER Gadget REPLACE_NAMESPACE ReconcileFailed WORKLOAD X_Real_IP X_User __true__ _s a__dash__b cafe gadgets
    widgets
    """.split()  # noqa: SIM905
)
NAME = r"[A-Za-z_][\w./]*"  # also with dots, or as a path
PYTHON_NAME = r"[a-z]+_[a-z_]+|(?:[A-Z][a-z]+){2,}"  # The manual has too many other words in backticks for `NAME`.


def code_and_prose(source: str) -> tuple[str, str]:
    """A module's code, and its docstrings and comments. Other strings in triple quotes count as docstrings."""
    parts = source.split('"""')
    pieces = re.split(r"# (.*)", "\n".join(parts[0::2]))
    return " ".join(pieces[0::2]), " ".join(parts[1::2] + pieces[1::2])


def unknown_names(text: str, pattern: str, known: set[str]) -> Iterator[str]:
    """The names in backticks that match the pattern, and have a part that is not known."""
    for quoted in re.findall(r"`([^`]*)`", text):
        name = re.fullmatch(rf"({pattern})(\(.*\))?", quoted)
        if name and not known.issuperset(re.findall(r"\w+", name[1])):
            yield name[1]


def names_below(folder: Path) -> Iterator[str]:
    """The names of a folder, and of all folders and files below it."""
    for place, _, files in os.walk(folder):
        if not place.endswith("__pycache__"):
            yield from (Path(place).name, *files)


def test_names_in_backticks_exist():
    """A name exists if it is a word of the code, outside of docstrings and comments, or part of a file's path."""
    code = {name for folder in ("src", "tests", "scripts", "docs") for name in names_below(ROOT / folder)}
    for shown_in_contributing in ("tests/helpers/factories.py", "tests/sim/control/steered.py"):
        code.update((ROOT / shown_in_contributing).read_text().split())
    texts = []
    for path in PACKAGE.rglob("*.py"):
        own_code, own_prose = code_and_prose(path.read_text())
        code.update(own_code.split())
        if path.parts[len(PACKAGE.parts)] != "wire":
            texts.append((path, own_prose, NAME))
    known = {*re.findall(r"\w+", " ".join(code)), *names_of_tests(), *FOREIGN_NAMES}
    texts += [(page, prose(page), NAME if page.is_relative_to(PACKAGE) else PYTHON_NAME) for page in PAGES]
    violations = [
        f"{path.relative_to(ROOT)}: {name}"
        for path, text, pattern in texts
        for name in unknown_names(text, pattern, known)
    ]
    assert violations == [], "use the present name; add a name of another project or of an example to FOREIGN_NAMES"


def test_name_check_detects_unknown_names():
    code, text = code_and_prose('"""Calls `queue.take()`, `queue.put` and `Gone`."""\nqueue = put  # as `take`\n')
    assert list(unknown_names(text, NAME, set(code.split()))) == ["queue.take", "Gone", "take"]


def test_source_paths_listed_for_contributors_exist():
    """The table «to change … go to …»."""
    _, _, table = (
        (ROOT / "docs/contributing/conventions.md").read_text().partition("| to change | go to |\n|---|---|\n")
    )
    rows = list(itertools.takewhile(lambda line: line.startswith("|"), table.splitlines()))
    paths = [path for row in rows for path in re.findall(r"`([a-z_0-9/]+/[a-z_0-9/.]*)`", row.split("|")[2])]
    assert rows
    assert len(paths) >= len(rows), "every row names a file or folder below src/minik8s"
    assert [path for path in paths if not (PACKAGE / path).exists()] == []


def test_names_in_the_python_api_docs_exist():
    names = re.findall(r"`(minik8s(?:\.\w+)+)`", (ROOT / "docs/python-api.md").read_text())
    assert names
    assert all(pkgutil.resolve_name(name) for name in names)


READS_QUERY = re.compile(
    r"\b(request|http|target|url)\.(raw_)?query\b|\bquery(\.get|\[[^]]*\](?! = ))|\bin query\b|parse_qs"
)
# Files of the API server that may, and why.
QUERY_READERS = {
    "aggregation/remote_reads.py": "passes the query on",
    "cel/network.py": "parses the URLs of expressions",
    "rest/non_resource_paths.py": "serves health checks and debug pages, as every component does",
}


def test_the_api_server_reads_a_query_only_as_decoded_options():
    sources = {
        place.removeprefix("control/apiserver/"): (PACKAGE / place).read_text()
        for place, _ in modules()
        if place.startswith(("control/apiserver/", "api/fault_injection/"))
    }
    readers = {place for place, text in sources.items() if READS_QUERY.search(text)}
    assert readers == QUERY_READERS.keys(), "add a field to QueryOptions in api/query.py, and read request.options"


def test_query_check_detects_each_form():
    forms = ('call.request.query.get("a")', '"a" in http.query', 'query["a"] == "1"', '"a" in query', "parse_qsl(text)")
    assert all(map(READS_QUERY.search, forms))
    assert not READS_QUERY.search('query["a"] = request.options.limit')
