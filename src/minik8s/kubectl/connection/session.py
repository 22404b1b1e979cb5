"""The context of a kubectl command: connection to the server, API discovery and namespace, all created on first use."""

from functools import cached_property

from minik8s.api.documents import Document
from minik8s.api.syntax.duration import parse_duration_s
from minik8s.kubectl.connection import clientconfig
from minik8s.kubectl.connection.command_line import FlagDefinition, FlagValues
from minik8s.kubectl.connection.discovery import DiscoveredResource, Discovery
from minik8s.kubectl.connection.errors import CommandError
from minik8s.kubectl.connection.openapi import fetch_openapi
from minik8s.kubectl.connection.rest import RestClient

GLOBAL_FLAGS = (
    FlagDefinition("as", help="Username to impersonate for the operation."),
    FlagDefinition("as-group", kind="array", help="Group to impersonate for the operation; can be repeated."),
    FlagDefinition("as-uid", help="UID to impersonate for the operation."),
    FlagDefinition("cache-dir", help="Accepted for compatibility. Nothing is cached."),
    FlagDefinition("certificate-authority", help="Path to a cert file for the certificate authority."),
    FlagDefinition("client-certificate", help="Path to a client certificate file for TLS."),
    FlagDefinition("client-key", help="Path to a client key file for TLS."),
    FlagDefinition("cluster", help="The name of the kubeconfig cluster to use."),
    FlagDefinition("context", help="The name of the kubeconfig context to use."),
    FlagDefinition("insecure-skip-tls-verify", kind="bool", help="Do not verify the server's certificate."),
    FlagDefinition("kubeconfig", help="Path to the kubeconfig file to use for CLI requests."),
    FlagDefinition("namespace", "n", help="If present, the namespace scope for this CLI request."),
    FlagDefinition("password", help="Password for basic authentication to the API server."),
    FlagDefinition("request-timeout", default="0", help="Time limit for a single request; 0: no limit."),
    FlagDefinition("server", "s", help="The address and port of the Kubernetes API server."),
    FlagDefinition("tls-server-name", help="Server name to use for server certificate validation."),
    FlagDefinition("token", help="Bearer token for authentication to the API server."),
    FlagDefinition("user", help="The name of the kubeconfig user to use."),
    FlagDefinition("username", help="Username for basic authentication to the API server."),
    FlagDefinition("v", "v", kind="int", help="Accepted for compatibility. Nothing is logged."),
)


class CommandContext:
    """The context in which a command runs, created from the global flags.

    It reads files and opens connections only when they are needed.
    """

    def __init__(self, flags: FlagValues) -> None:
        self.flags = flags
        self._openapi: dict[str, Document] = {}

    @cached_property
    def access(self) -> clientconfig.ApiServerAccess:
        return clientconfig.resolve_server_access(self.flags)

    @cached_property
    def rest(self) -> RestClient:
        text = self.flags.request_timeout
        try:
            timeout_s = parse_duration_s(f"{text}s" if text.isdigit() else text)
        except ValueError:
            raise CommandError(
                f'Invalid timeout value "{text}". Timeout must be a single integer in seconds, or an integer'
                " followed by a corresponding time unit (e.g. 1s | 2m | 3h)"
            ) from None
        return RestClient(self.access, timeout_s or None)

    @cached_property
    def discovery(self) -> Discovery:
        return Discovery(self.rest)

    def openapi_of(self, resource: DiscoveredResource) -> Document:
        """Returns the OpenAPI document that describes a resource, which is fetched once. Raises CommandError."""
        if resource.api_version not in self._openapi:
            self._openapi[resource.api_version] = fetch_openapi(self.rest, resource)
        return self._openapi[resource.api_version]

    @property
    def namespace(self) -> str:
        """The namespace of the flag --namespace or of the context, else `default`."""
        return self.access.namespace

    @property
    def has_namespace_flag(self) -> bool:
        return bool(self.flags.namespace)
