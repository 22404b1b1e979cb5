"""`minik8s why`: names the cause of a problem, and the command that resolves it."""

import gc
import json
import sys
from urllib.request import getproxies

import click
import msgspec

from minik8s.api.authentication_v1 import SELFSUBJECTREVIEWS
from minik8s.api.documents import is_terminating
from minik8s.cli.options.json_output import output_flag
from minik8s.cli.options.local_clusters import find_local_cluster
from minik8s.cli.options.table import format_table
from minik8s.cli.why_faults import (
    describe_lasting_faults,
    find_cluster_time_s,
    find_lasting_faults,
    survey_with_lasting_faults,
    with_lasting_faults,
)
from minik8s.cli.why_images import with_older_image, with_older_images
from minik8s.client.blocking.clientconfig import AccessSettings
from minik8s.client.blocking.errors import CommandError
from minik8s.client.blocking.session import ApiSession
from minik8s.kit.data.terminal_text import to_printable_line, to_printable_lines
from minik8s.tools.why.answers.diagnosis import Diagnosis, Level, TriedRequest
from minik8s.tools.why.diagnosis_runner import diagnose_denied_action, diagnose_object, diagnose_url
from minik8s.tools.why.network.url_requests import PublishedAddresses
from minik8s.tools.why.objects.observations import UNSUPPORTED_METHOD_STATUSES
from minik8s.tools.why.references.permissions import UserAction, account_groups
from minik8s.tools.why.surveys.survey import Survey
from minik8s.tools.why.surveys.survey_output import format_survey_json, format_survey_text
from minik8s.tools.why.surveys.survey_runner import survey_cluster

_VERBS = frozenset(
    "get list watch create update patch delete deletecollection impersonate bind escalate approve sign use".split()  # noqa: SIM905
)
_EXIT_UNKNOWN = 3  # as with `minik8s verify`; 2 is for wrong arguments
_INTERNAL_FIELDS = ("affects", "origin", "named", "unclear_until_s")
_SERVICE_ACCOUNT_PREFIX = "system:serviceaccount:"
# The options that select the cluster. The suggested command repeats them.
_CONNECTION_OPTIONS = ("kubeconfig", "context", "cluster", "user", "server")


@click.command()
@click.argument("words", nargs=-1, metavar="[KIND/NAME | URL | VERB RESOURCE[/NAME]]")
@click.option(
    "--namespace",
    "-n",
    default="",
    help="Namespace to examine, or that of the object or the permission. Ignored for kinds "
    "without one, such as Node.  [default: the namespace of the context in use; `default` if it has none]",
)
@click.option(
    "--as",
    "as_",
    default="",
    metavar="USER",
    help="User whose permission is checked, such as alice or system:serviceaccount:NAMESPACE:NAME. Refused without "
    "VERB.  [default: the user with whose credentials the command connects]",
)
@click.option(
    "--as-group",
    multiple=True,
    metavar="GROUP",
    help="A group of the user in --as. May be repeated. The group system:authenticated, and those of a "
    "ServiceAccount, are always added. Refused without --as.  [default: only these groups]",
)
@click.option(
    "--all-namespaces",
    "-A",
    is_flag=True,
    help="Examine the whole cluster, or check the permission for all namespaces, and ignore --namespace. Refused "
    "with an object or a URL.  [default: one namespace]",
)
@click.option(
    "--exit-code",
    is_flag=True,
    help="Exit with 1 for a problem, and with 3 if something is unclear or was not checked.  [default: exit "
    "with 0 after any answer]",
)
@click.option(
    "--connect/--no-connect",
    default=None,
    help="Whether to try connections to the Ingresses, Services and pods that the answer is about. An Ingress or an "
    "exposed Service that you ask about gets at most a HEAD request. In a cluster of another "
    "product, each HTTP port of a pod gets a HEAD request through the API server.  [default: only where minik8s runs "
    "the pods]",
)
@output_flag
@click.option(
    "--kubeconfig",
    default="",
    metavar="FILE",
    help="Kubeconfig file with the cluster to connect to, which can be any Kubernetes cluster.  [default: "
    "$KUBECONFIG, or ~/.kube/config]",
)
@click.option(
    "--context",
    default="",
    metavar="NAME",
    help="Context of the kubeconfig to use: it names the cluster, the user and the default namespace.  [default: the "
    "current context of the kubeconfig]",
)
@click.option(
    "--cluster",
    default="",
    metavar="NAME",
    help="Cluster of the kubeconfig to connect to, instead of that of the context.  [default: the cluster of the "
    "context in --context, or of the current one]",
)
@click.option(
    "--user",
    default="",
    metavar="NAME",
    help="User of the kubeconfig whose credentials are used to connect. To ask about another user, use --as.  "
    "[default: the user of the context in --context, or of the current one]",
)
@click.option(
    "--server",
    "-s",
    default="",
    metavar="URL",
    help="URL of the API server to connect to, instead of that of the cluster in the kubeconfig.  [default: "
    "the URL in the kubeconfig]",
)
def command(
    words: tuple[str, ...],
    namespace: str,
    as_: str,
    as_group: tuple[str, ...],
    all_namespaces: bool,
    exit_code: bool,
    connect: bool | None,
    output: str,
    **connection: str,
) -> None:
    """Say what is broken, why an object does not work, or why a user may not do something.

    Without an object, it lists the cause of each problem in the namespace, with the objects that it affects.

    For an object, the first line names the cause. The second line is a command that resolves it: read it, then run it.
    If the command is not sure to help, it is printed as a comment. `minik8s why` itself changes nothing, and works
    with any Kubernetes cluster. For the URL of an Ingress or a Service, it sends one GET request, and explains the
    result.

    \b
    minik8s why
    minik8s why -A --exit-code
    minik8s why pod/web-0
    minik8s why deployment/web -n shop
    minik8s why http://shop.localhost:8080/cart
    minik8s why --as alice create deployments -n shop
    """
    connection_flags = [f"--{name}={connection[name]}" for name in _CONNECTION_OPTIONS if connection[name]]
    settings = AccessSettings(
        kubeconfig=connection["kubeconfig"],
        context=connection["context"],
        cluster=connection["cluster"],
        user=connection["user"],
        server=connection["server"],
        namespace=namespace,
        as_groups=() if as_ else as_group,  # Groups without a user are refused, in the words of kubectl.
    )

    if gc.isenabled():  # The objects of the cluster are needed to the end, so collections would only visit them.
        gc.disable()
        click.get_current_context().call_on_close(gc.enable)
    faults = []
    try:
        session = ApiSession(settings)
        faults = find_lasting_faults(session.rest.url.netloc)
        now_s = find_cluster_time_s(session.rest.url.netloc)
        diagnosis: Diagnosis | Survey
        if len(words) > 1 and words[0].lower() in _VERBS:
            action = parse_user_action(session, words, as_, as_group, is_everywhere=all_namespaces)
            diagnosis = diagnose_denied_action(session, action, is_own=not as_)
        elif as_ or as_group:
            raise CommandError("--as and --as-group need a verb: minik8s why --as alice list pods")
        elif not words:
            scope = "" if all_namespaces else session.namespace
            diagnosis = survey_cluster(session, scope, may_connect=connect, now_s=now_s)
        elif all_namespaces:
            raise CommandError("--all-namespaces needs a verb, or no object: minik8s why -A")
        elif len(words) == 1 and "://" in words[0]:
            if connect is False:
                raise CommandError("a URL needs a request: leave out --no-connect, or name its Ingress or Service")
            published = _published_ports(session)
            diagnosis = diagnose_url(session, words[0], may_connect=connect, published=published, now_s=now_s)
        else:
            diagnosis = _diagnose_named(session, *_parse_kind_and_name(words), may_connect=connect, now_s=now_s)
        if isinstance(diagnosis, Survey):
            diagnosis = with_older_images(diagnosis, session)
    except CommandError as error:
        click.echo(to_printable_lines(error.printed_text()), err=True)
        if faults:
            click.echo(to_printable_line(describe_lasting_faults(faults)), err=True)
        sys.exit(error.exit_code)

    if isinstance(diagnosis, Survey):
        survey = survey_with_lasting_faults(diagnosis, faults)
        click.echo((format_survey_json if output == "json" else format_survey_text)(survey, connection_flags))
        has_problem = bool(survey.problems)
        has_passed = survey.is_healthy
    else:
        format_diagnosis = format_diagnosis_json if output == "json" else format_diagnosis_text
        has_proxy = not {"http", "https", "all"}.isdisjoint(getproxies())
        click.echo(format_diagnosis(with_lasting_faults(diagnosis, faults), connection_flags, has_proxy=has_proxy))
        has_problem = diagnosis.is_problem
        has_passed = diagnosis.has_passed
    if exit_code and not has_passed:
        sys.exit(1 if has_problem else _EXIT_UNKNOWN)


def _diagnose_named(
    session: ApiSession, kind: str, name: str, *, may_connect: bool | None, now_s: float | None
) -> Diagnosis | Survey:
    """Returns the answer for an object. That for a namespace is about its contents, unless it is being deleted."""
    resource = session.discovery.find_resource(kind)
    if resource.full_name == "namespaces" and not is_terminating(session.rest.get(resource.url_path(name=name))):
        return survey_cluster(session, name, may_connect=may_connect, now_s=now_s)
    diagnosis = diagnose_object(session, kind, name, may_connect=may_connect, now_s=now_s)
    return with_older_image(diagnosis, session, kind, name)


def _published_ports(session: ApiSession) -> PublishedAddresses:
    """Returns what `minik8s up --publish` serves, if the API server is that of a cluster of this machine."""
    cluster = find_local_cluster(session.rest.url.netloc)
    ports = cluster.record.published_ports if cluster else ()
    return {(published.ip, published.port): published.target for published in ports if published.protocol == "TCP"}


def _parse_kind_and_name(words: tuple[str, ...]) -> tuple[str, str]:
    """Returns kind and name of `pod/web` and `pod web`."""
    parts = words[0].split("/") if len(words) == 1 else list(words)
    if len(parts) != 2 or not all(parts) or "/" in "".join(parts):
        raise CommandError("name one object, such as pod/web")
    kind, name = parts
    return kind, name


def parse_user_action(
    session: ApiSession, words: tuple[str, ...], user: str, groups: tuple[str, ...], *, is_everywhere: bool
) -> UserAction:
    """Returns the action that `VERB RESOURCE[/SUBRESOURCE] [NAME]` describes."""
    if len(words) > 3:
        raise CommandError("name one resource, such as: list pods")
    verb, target, *names = words
    kind, _, after_slash = target.partition("/")
    resource = session.discovery.find_resource(kind)
    subresource = after_slash if after_slash in resource.subresources else ""
    name = names[0] if names else ""
    if not name and not subresource:
        name = after_slash  # RESOURCE/NAME

    if user:
        groups = _with_implicit_groups(user, groups)
    else:
        user, groups = _ask_for_own_identity(session)

    return UserAction(
        user=user,
        groups=groups,
        verb=verb.lower(),
        resource=resource.plural,
        group=resource.group,
        subresource=subresource,
        name=name,
        namespace=session.namespace if resource.is_namespaced and not is_everywhere else "",
    )


def _with_implicit_groups(user: str, groups: tuple[str, ...]) -> tuple[str, ...]:
    """Returns the given groups, followed by those that the API server adds for this user."""
    groups = (*groups, "system:authenticated")
    if not user.startswith(_SERVICE_ACCOUNT_PREFIX):
        return groups
    namespace = user.removeprefix(_SERVICE_ACCOUNT_PREFIX).partition(":")[0]
    return tuple(dict.fromkeys((*groups, *account_groups(namespace))))


def _ask_for_own_identity(session: ApiSession) -> tuple[str, tuple[str, ...]]:
    """Returns the user name and the groups that the API server sees in the credentials of this command."""
    review = {"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"}
    answer = session.rest.request_document("POST", SELFSUBJECTREVIEWS.path(), review)
    user_info = answer["status"]["userInfo"]
    return user_info["username"], tuple(user_info.get("groups") or ())


def format_diagnosis_text(diagnosis: Diagnosis, flags: list[str], *, has_proxy: bool = False) -> str:
    """Formats an answer: the cause, the command, the details, and then the request that was tried.

    Unless its command is sure to help, the second line is a comment, so that a shell can always run it.
    """
    command = diagnosis.fix.command_line(flags) if diagnosis.fix else ""
    if command != to_printable_line(command):
        command = ""  # It would not be the same command on a terminal.
    lines = [to_printable_line(diagnosis.cause), to_printable_line(_format_fix_line(diagnosis, command))]
    if command and diagnosis.advice:
        lines += ["", to_printable_line(diagnosis.advice)]
    for section in diagnosis.details:
        rows = [tuple(map(to_printable_line, row)) for row in section.rows]
        table_lines = format_table([section.header, *rows])
        lines += ["", f"{to_printable_line(section.title)}:"]
        lines += [f"  {line}" for line in table_lines]
    if request := diagnosis.request:
        ending = (_describe_request(request), request.command_line(flags, has_proxy=has_proxy))
        lines += ["", *map(to_printable_line, ending)]
    return "\n".join(lines)


def _describe_request(request: TriedRequest) -> str:
    if request.is_connection_only:
        result = f"fails: {request.error}" if request.error else "is accepted"
        return (
            f"From this machine, a TCP connection to {request.address} {result}. "
            "No more was tried, because its server may not speak HTTP. If it does, try:"
        )
    if request.status in UNSUPPORTED_METHOD_STATUSES:
        return f"From this machine, this request gets the status {request.status}, so only its method is refused:"
    if "--head" in request.words and 400 <= request.status < 500:
        return f"From this machine, this request gets the status {request.status}, but its path is only a guess:"
    if request.status:
        return f"From this machine, this request gets the status {request.status}:"
    return f"From this machine, this request fails ({request.error}):"


def _format_fix_line(diagnosis: Diagnosis, command: str) -> str:
    if command:
        return f"# If {diagnosis.assumption}: {command}" if diagnosis.assumption else command
    if diagnosis.is_healthy:
        return f"# Nothing is wrong with what was checked: {'; '.join(diagnosis.checked)}."
    if diagnosis.is_hint:
        return f"# This can be intended. If it is not: {diagnosis.advice}"
    if diagnosis.level in (Level.UNEXPLAINED, Level.UNKNOWN):
        default_advice = "See the details below." if diagnosis.details else "It has no conditions and no events."
        return f"# No cause was found. {diagnosis.advice or default_advice}"
    return f"# {diagnosis.advice or 'No single command is known to help.'}"


def format_diagnosis_json(diagnosis: Diagnosis, flags: list[str], *, has_proxy: bool = False) -> str:
    """Formats an answer as JSON. The command is `fix`, or `conditional_fix` if it depends on the `assumption`."""
    command = diagnosis.fix.command_line(flags) if diagnosis.fix else None
    assumption = diagnosis.assumption if command else ""
    commands = {"fix": None if assumption else command, "conditional_fix": command if assumption else None}
    document = msgspec.to_builtins(diagnosis) | commands | {"assumption": assumption}
    document |= {
        "level": diagnosis.level.name.lower(),
        "is_healthy": diagnosis.is_healthy,
        "is_unknown": diagnosis.level in (Level.UNEXPLAINED, Level.HINT, Level.UNKNOWN, Level.NOTE),
        "is_hint": diagnosis.is_hint,
        "is_past": diagnosis.is_past,
    }
    for internal in _INTERNAL_FIELDS:
        del document[internal]
    if request := diagnosis.request:
        line = request.command_line(flags, has_proxy=has_proxy)
        result = {"status": request.status, "error": request.error, "is_connection_only": request.is_connection_only}
        document["request"] = {"command": line, "address": request.address} | result
    return json.dumps(document, indent=2)
