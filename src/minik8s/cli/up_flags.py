"""The flags of `minik8s up`, with their help and its headings."""

from pathlib import Path

import click

from minik8s.api import releases
from minik8s.cli.options.cluster_selection import complete_cluster_name, new_data_dir_flag
from minik8s.cli.options.external_store import external_store_flags
from minik8s.cli.options.extra_config import extra_config
from minik8s.cli.options.installation import install_flags
from minik8s.cli.options.published_ports import open_port_flag, publish_flag
from minik8s.cli.options.source_limits import source_limit
from minik8s.cli.up_engine import ENGINE_CHOICES
from minik8s.cluster.directory.requested_settings import IP_FAMILIES, POD_LIFECYCLES, SIMULATIONS
from minik8s.components.options.feature_gates import feature_gates_flag
from minik8s.components.options.node_mounts import mount_flag, unmount_flag
from minik8s.components.options.option_types import PORT_OR_0, SIZE, option_group

GROUPS = {
    "Name": ("--name",),
    "From a file": ("--config", "--dry-run"),
    "Size": ("--stores", "--apiservers", "--schedulers", "--controllers", "--nodes"),
    "Pods": (
        "--engine",
        "--simulation",
        "--pod-lifecycle",
        "--ip-families",
        "--allow-unconfined-pods",
        "--ignore-file-permissions",
    ),
    "Ports of this machine": ("--publish", "--open-port"),
    "Files": ("--mount", "--unmount", "--kubeconfig", "--data-dir"),
    "APIs and controllers": ("--kubernetes-version", "--feature-gates", "--gateway-api", "--no-cloud"),
    "The address of the API": ("--apiserver-port", "--apiserver-names"),
    "Testing": ("--fault-injection", "--history-limit"),
    "Your operator": ("--install", "--values", "--deployment", "--host-network"),
    "The copy of another cluster": ("--from", "--context", "--source-limit"),
    "Several machines": ("--advertise-address", "--control-plane-endpoint", "--force-new-cluster"),
    "An existing etcd": ("--store-endpoints", "--store-cafile", "--store-certfile", "--store-keyfile"),
}
SUMMARIES = {
    "--name NAME": "Name of the cluster.  [default: default]",
    "--config FILE": "File with the cluster's nodes, ports, mounts and flags.",
    "--stores N": "Number of store members.  [default: 3]",
    "--apiservers N": "Number of API servers.  [default: 2]",
    "--nodes N": "Number of nodes.  [default: 2]",
    "--engine ENGINE": "What runs pods: auto, process, oci, fake.  [default: process]",
    "--kubeconfig FILE": "File to add the cluster to.  [default: your usual one]",
    "--fault-injection": "Allow faults of the API, and a moved clock.",
    "--foreground": "Stay in the foreground, and stop the cluster on Ctrl-C.",
}


up_flags = option_group(
    click.option(
        "--name",
        default="default",
        shell_complete=complete_cluster_name,
        show_default=True,
        help="Name of the cluster to create, or to start if it exists: up to 40 lower-case letters, digits and "
        "inner hyphens. Its context in the kubeconfig is `minik8s-NAME`.",
    ),
    click.option(
        "--config",
        type=click.File("rb"),
        metavar="FILE",
        help="Create the cluster from this file, or apply the difference to it; - for standard input. It has kind's "
        "`Cluster`, and may have a second document whose keys are the flags of this command: see "
        "docs/cluster-file.md. Flags on the command line win. `minik8s config` prints such a file.  [default: only "
        "the flags]",
    ),
    click.option(
        "--dry-run",
        is_flag=True,
        help="Change nothing, print the difference between the cluster and the file and flags, and exit with 1 if "
        "there is one. Refused with --from, --context, --install and --force-new-cluster.  [default: apply the "
        "difference]",
    ),
    click.option(
        "--from",
        "dump",
        type=click.Path(path_type=Path, exists=True),
        metavar="DUMP",
        help="Create the cluster as the copy of a dump: the output of `kubectl get -A -o yaml` or `kubectl "
        "cluster-info dump`, a support bundle, or a must-gather, as a file, folder or archive. Its nodes and pods "
        "are simulated. Refused for existing clusters, and with flags for size, engine, addresses and stores.  "
        "[default: an empty cluster]",
    ),
    click.option(
        "--context",
        "source_context",
        metavar="NAME",
        help="As --from, but copy the live cluster of this context, which only gets `get` and `list` requests. The "
        "context is taken from --kubeconfig if that file has it, and otherwise from your usual kubeconfig.  "
        "[default: an empty cluster]",
    ),
    source_limit,
    click.option(
        "--stores",
        type=int,
        help="Number of store members on this machine, from 1 to 7. For an existing cluster, members are added or "
        "removed, even while it runs. Refused for clusters with --store-endpoints.  [default: 3; an existing "
        "cluster keeps its number]",
    ),
    click.option(
        "--apiservers",
        type=int,
        help="Number of API servers on this machine, from 1 to 9. If there are several, a load balancer is in front "
        "of them. To change it, stop the cluster first.  [default: 2; an existing cluster keeps its number]",
    ),
    click.option(
        "--schedulers",
        type=int,
        help="Number of schedulers on this machine, from 1 to 9. One scheduler of the cluster is active, the others "
        "stand by. To change it, stop the cluster first.  [default: 2, or 1 with --apiservers 1; an existing "
        "cluster keeps its number]",
    ),
    click.option(
        "--controllers",
        type=int,
        help="Number of controller managers, and of cloud controller managers, on this machine, from 1 to 9. One of "
        "each is active in the cluster, the others stand by. To change it, stop the cluster first.  [default: 2, or "
        "1 with --apiservers 1; an existing cluster keeps its number]",
    ),
    click.option(
        "--no-cloud",
        is_flag=True,
        help="Run no cloud controller manager. Services of the type LoadBalancer then get no address, and Nodes no "
        "labels for zone and region. Refused with --advertise-address. You cannot change this later.  [default: run "
        "it; an existing cluster stays as it is]",
    ),
    click.option(
        "--nodes",
        type=int,
        help="Number of nodes on this machine: from 0 to 250; to 128 with --advertise-address, which needs --engine "
        "oci; to 10,000 with --engine fake, where one process simulates a thousand. It can change while the cluster "
        "runs, except with --simulation realistic: the last nodes are drained and removed, unless they have data. "
        "An existing cluster can grow beyond 250 nodes only if its pod networks have room. Refused on machines that "
        "have joined the control plane.  [default: 2; an existing cluster keeps its number]",
    ),
    click.option(
        "--engine",
        type=click.Choice(ENGINE_CHOICES),
        help="What runs containers. `process`: images, without root or runc; the image `any` has the programs of "
        "this machine. `oci`: images, with runc or crun. `fake`: nothing, pods are only reported as running. "
        "`auto`: `oci` if that works for you on this machine, otherwise `process`; ignored for an existing cluster. "
        "`minik8s doctor` shows which of them this machine supports. You cannot change this later.  [default: "
        "$MINIK8S_ENGINE, or else process; an existing cluster keeps its engine]",
    ),
    click.option(
        "--simulation",
        type=click.Choice(SIMULATIONS),
        help="How closely simulated nodes follow real ones. `instant`: pods start and end at once, and webhooks in "
        "pods are skipped. `realistic`: pods take time, volumes belong to a zone and are attached, webhooks need a "
        "ready pod, and you add, lose and delete nodes through the API. `realistic` needs --engine fake, and allows "
        "up to 1,000 nodes. You cannot change this later.  [default: instant; an existing cluster keeps its "
        "simulation]",
    ),
    click.option(
        "--pod-lifecycle",
        type=click.Choice(POD_LIFECYCLES),
        help="What clients see of the start and the end of simulated pods. `full`: the states, conditions and "
        "events of a real kubelet. `short`, for large simulations: a pod is running and ready with its first "
        "status, is deleted without a last one, and has events only about problems. `short` needs --engine fake. To "
        "change it, stop the cluster first.  [default: full; an existing cluster keeps its lifecycle]",
    ),
    click.option(
        "--ip-families",
        type=click.Choice(IP_FAMILIES),
        help="IP families of nodes, pods and Services. With `ipv4,ipv6`, each node and pod has an address of both, "
        "and Services can have both (ipFamilyPolicy). Needs --engine fake, or a machine with IPv6 and user "
        "namespaces, and cannot be used with --advertise-address. You cannot change this later.  [default: ipv4; an "
        "existing cluster keeps its families]",
    ),
    click.option(
        "--kubernetes-version",
        metavar="1.N",
        help=f"Release of Kubernetes, from 1.{releases.OLDEST} to 1.{releases.NEWEST}, whose API versions are served "
        "in addition to the current ones, for software that needs them. `kubectl version` and discovery then show "
        "only that release, so kubectl refuses newer API versions: with 1.21, for example, autoscaling/v2. The "
        f"cluster still behaves as 1.{releases.NEWEST}. To change it, stop the cluster first.  [default: "
        f"1.{releases.NEWEST}; an existing cluster keeps its release]",
    ),
    feature_gates_flag,
    publish_flag,
    open_port_flag,
    mount_flag,
    unmount_flag,
    click.option(
        "--apiserver-port",
        type=PORT_OR_0,
        metavar="PORT",
        help="Port on 127.0.0.1 at which you reach the API. 0: minik8s chooses one. To change it, stop the cluster "
        "first.  [default: a free port from 20000 to 29999; an existing cluster keeps its port]",
    ),
    click.option(
        "--apiserver-names",
        multiple=True,
        metavar="NAME,…",
        help="Further DNS names and IP addresses for the API's certificate, such as those of a tunnel or proxy that "
        "you run. The API does not listen at them. May be repeated; '' removes them. To change them, stop the "
        "cluster first.  [default: none; an existing cluster keeps its names]",
    ),
    click.option(
        "--advertise-address",
        metavar="IP",
        help="IPv4 address of this machine at which other machines reach the API, so that they can join. Needs root "
        "and --engine oci. Refused with --no-cloud and with --ip-families ipv4,ipv6. You cannot add it later, and "
        "changing it needs --force-new-cluster.  [default: other machines cannot join; an existing cluster keeps "
        "its address]",
    ),
    click.option(
        "--control-plane-endpoint",
        metavar="HOST[:PORT]",
        help="DNS name in lower-case letters, or IPv4 address, that leads to any machine of the control plane, such "
        "as that of your own load balancer. Other machines use it, and the kubeconfig if it already reaches the "
        "cluster at the start. Without PORT, the port is that of the cluster, usually 6443. Refused for clusters "
        "without --advertise-address. To change it, stop the cluster first.  [default: --advertise-address for "
        "other machines, 127.0.0.1 in the kubeconfig; an existing cluster keeps its endpoint]",
    ),
    click.option(
        "--kubeconfig",
        "kubeconfig_file",
        type=click.Path(path_type=Path),
        help="Kubeconfig file to which a context for the cluster is added, which becomes the current context. The "
        "file is created if it does not exist. `minik8s down` removes the context.  [default: the --kubeconfig that "
        "an existing cluster was given; otherwise the first existing file in $KUBECONFIG, or its last one if none "
        "exists; without that variable, ~/.kube/config]",
    ),
    new_data_dir_flag,
    external_store_flags,
    extra_config,
    click.option(
        "--allow-unconfined-pods",
        is_flag=True,
        help="With neither user namespaces nor Landlock, run pods of the image `any` anyway. They can do all that "
        "you can. Short for --extra-config runtime.allow-unconfined-pods=true.  [default: refuse them]",
    ),
    click.option(
        "--ignore-file-permissions",
        is_flag=True,
        help="Without root and uidmap, run containers of users other than root anyway. They can read and write what "
        "root can. Short for --extra-config runtime.ignore-file-permissions=true.  [default: refuse them]",
    ),
    click.option(
        "--fault-injection",
        is_flag=True,
        help="Let `minik8s fault` fail API requests and damage store members, and `minik8s clock` move the time. It "
        "also enables `minik8s requests`, as --history-limit does. Other faults need no flag. You can add it to a "
        "stopped cluster. It needs the cluster's own store, and a control plane on one machine, which no other can "
        "then join.  [default: disabled; an existing cluster stays as it is]",
    ),
    click.option(
        "--gateway-api",
        is_flag=True,
        help="Install the CRDs of the Gateway API (Gateways, HTTPRoutes, …). The cluster's ingress controller then "
        "serves Gateways without further settings. Works for a running cluster, too. Existing CRDs are only "
        "replaced if they are of an older release of the Gateway API.  [default: do not install them; an existing "
        "cluster keeps them]",
    ),
    click.option(
        "--history-limit",
        type=SIZE,
        metavar="QUANTITY",
        help="Disk space of the whole cluster for old versions of objects, such as 100Mi, which `minik8s history` "
        "shows. If it is full, the oldest are deleted. Above 0, or with --fault-injection, each API server also "
        "logs who changed what, in up to 200Mi. 0: only versions of the last 5 to 10 minutes are kept. To change "
        "it, stop the cluster first. Ignored on machines that have joined the control plane.  [default: 64Mi with "
        "--fault-injection, otherwise 0; an existing cluster keeps its limit]",
    ),
    click.option(
        "--force-new-cluster",
        is_flag=True,
        help="Start a stopped cluster from the store's data on this machine alone. Use it only if half or more of "
        "the control plane's machines are lost for good: the store then has no quorum, and the cluster does not "
        "start. All other machines are removed from the control plane, and data that only they had is lost.  "
        "[default: start this machine; the cluster works while more than half of the control plane's machines run]",
    ),
    click.option(
        "--wait",
        "wait_s",
        type=float,
        help="Seconds to wait until the cluster is ready. After that, the command fails, and stops the cluster if "
        "it has started it. The data remains.  [default: 60; more for a copy, or with over 100 nodes]",
    ),
    click.option(
        "--foreground",
        is_flag=True,
        help="Stay in the foreground, and stop the cluster on Ctrl-C. Its data remains. Ignored if the cluster "
        "already runs.  [default: return when the cluster is ready, and keep it running]",
    ),
    install_flags,
)
