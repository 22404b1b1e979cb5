"""The flags of upstream's programs that our components lack. They are refused as «not supported here»."""

from typing import Any

import click

IN_HELP = {
    "etcd": """
        auth-token auto-tls backend-batch-interval backend-batch-limit backend-bbolt-freelist-type bcrypt-cost
        bootstrap-defrag-threshold-megabytes cipher-suites client-cert-allowed-hostname client-cert-file client-crl-file
        client-key-file compact-hash-check-time compaction-batch-limit compaction-sleep-interval cors discovery
        discovery-cacert discovery-cert discovery-dial-timeout discovery-endpoints discovery-insecure-skip-tls-verify
        discovery-insecure-transport discovery-keepalive-time discovery-keepalive-timeout discovery-key
        discovery-password discovery-proxy discovery-request-timeout discovery-srv discovery-srv-name discovery-token
        discovery-user distributed-tracing-address distributed-tracing-instance-id distributed-tracing-sampling-rate
        distributed-tracing-service-name downgrade-check-time enable-distributed-tracing enable-grpc-gateway
        enable-log-rotation enable-pprof experimental-bootstrap-defrag-threshold-megabytes
        experimental-compact-hash-check-enabled experimental-compact-hash-check-time experimental-compaction-batch-limit
        experimental-compaction-sleep-interval experimental-corrupt-check-time experimental-distributed-tracing-address
        experimental-distributed-tracing-instance-id experimental-distributed-tracing-sampling-rate
        experimental-distributed-tracing-service-name experimental-downgrade-check-time
        experimental-enable-distributed-tracing experimental-enable-lease-checkpoint
        experimental-enable-lease-checkpoint-persist experimental-initial-corrupt-check experimental-memory-mlock
        experimental-peer-skip-client-san-verification experimental-snapshot-catchup-entries
        experimental-stop-grpc-service-on-defrag experimental-txn-mode-write-with-shared-buffer
        experimental-warning-apply-duration experimental-warning-unary-request-duration
        experimental-watch-progress-notify-interval feature-gates force-new-cluster-bump-amount
        grpc-keepalive-interval grpc-keepalive-min-time grpc-keepalive-timeout host-whitelist
        initial-election-tick-advance listen-client-http-urls log-format log-outputs log-rotation-config-json logger
        max-concurrent-streams max-learners max-snapshots max-wals memory-mlock peer-auto-tls
        peer-cert-allowed-cn peer-cert-allowed-hostname peer-client-cert-file peer-client-key-file peer-crl-file
        peer-skip-client-san-verification pre-vote raft-read-timeout raft-write-timeout self-signed-cert-validity
        snapshot-catchup-entries socket-reuse-address socket-reuse-port strict-reconfig-check tls-max-version
        tls-min-version wal-dir warning-apply-duration warning-unary-request-duration
    """,
    "kube-apiserver": """
        admission-control advertise-address aggregator-reject-forwarding-redirect allow-metric-labels
        allow-metric-labels-manifest allow-privileged audit-log-batch-buffer-size audit-log-batch-max-size
        audit-log-batch-max-wait audit-log-batch-throttle-burst audit-log-batch-throttle-enable
        audit-log-batch-throttle-qps audit-log-compress audit-log-format audit-log-truncate-enabled
        audit-log-truncate-max-batch-size audit-log-truncate-max-event-size audit-log-version
        audit-webhook-batch-buffer-size audit-webhook-batch-max-size audit-webhook-batch-max-wait
        audit-webhook-batch-throttle-burst audit-webhook-batch-throttle-enable audit-webhook-batch-throttle-qps
        audit-webhook-initial-backoff audit-webhook-mode audit-webhook-truncate-enabled
        audit-webhook-truncate-max-batch-size audit-webhook-truncate-max-event-size audit-webhook-version
        authorization-config authorization-policy-file cert-dir contention-profiling
        coordinated-leadership-lease-duration coordinated-leadership-renew-deadline coordinated-leadership-retry-period
        cors-allowed-origins debug-socket-path delete-collection-workers disable-http2-serving disabled-metrics
        egress-selector-config-file emulated-version emulation-forward-compatible enable-aggregator-routing
        enable-garbage-collector enable-logs-handler encryption-provider-config-automatic-reload
        endpoint-reconciler-type etcd-count-metric-poll-period etcd-db-metric-poll-interval etcd-healthcheck-timeout
        etcd-prefix etcd-readycheck-timeout etcd-servers-overrides external-hostname goaway-chance
        http2-max-streams-per-connection kubelet-preferred-address-types kubelet-timeout kubernetes-service-node-port
        lease-reuse-duration-seconds livez-grace-period log-flush-frequency log-json-info-buffer-size
        log-json-split-stream log-text-info-buffer-size log-text-split-stream logging-format
        max-connection-bytes-per-sec min-compatibility-version min-request-timeout peer-advertise-ip peer-advertise-port
        peer-ca-file permit-address-sharing permit-port-sharing profiling runtime-config
        runtime-config-emulation-forward-compatible service-account-extend-token-expiration service-account-lookup
        service-account-signing-endpoint show-hidden-metrics-for-version shutdown-send-retry-after
        shutdown-watch-termination-grace-period storage-backend storage-initialization-timeout storage-media-type
        strict-transport-security-directives tls-cipher-suites tls-curve-preferences tls-min-version tls-sni-cert-key
        tracing-config-file v version vmodule watch-cache watch-cache-sizes
    """,
    "kube-controller-manager": """
        allocate-node-cidrs allow-metric-labels allow-metric-labels-manifest attach-detach-reconcile-sync-period
        authentication-kubeconfig authentication-skip-lookup authentication-token-webhook-cache-ttl
        authentication-tolerate-lookup-failure authorization-always-allow-paths authorization-kubeconfig
        authorization-webhook-cache-authorized-ttl authorization-webhook-cache-unauthorized-ttl bind-address cert-dir
        cidr-allocator-type client-ca-file cloud-config cloud-provider cluster-name
        cluster-signing-kube-apiserver-client-cert-file cluster-signing-kube-apiserver-client-key-file
        cluster-signing-kubelet-client-cert-file cluster-signing-kubelet-client-key-file
        cluster-signing-kubelet-serving-cert-file cluster-signing-kubelet-serving-key-file
        cluster-signing-legacy-unknown-cert-file cluster-signing-legacy-unknown-key-file concurrent-cron-job-syncs
        concurrent-daemonset-syncs concurrent-deployment-syncs concurrent-device-taint-eviction-syncs
        concurrent-disruption-syncs concurrent-endpoint-syncs concurrent-ephemeralvolume-syncs concurrent-gc-syncs
        concurrent-horizontal-pod-autoscaler-syncs concurrent-job-syncs concurrent-namespace-syncs concurrent-rc-syncs
        concurrent-replicaset-syncs concurrent-resource-quota-syncs concurrent-resourceclaim-syncs
        concurrent-service-endpoint-syncs concurrent-serviceaccount-token-syncs concurrent-statefulset-syncs
        concurrent-ttl-after-finished-syncs concurrent-validating-admission-policy-status-syncs configure-cloud-routes
        contention-profiling controller-shutdown-timeout controller-start-interval disable-attach-detach-reconcile-sync
        disable-force-detach-on-timeout disable-http2-serving disabled-metrics emulated-version
        enable-dynamic-provisioning enable-garbage-collector enable-hostpath-provisioner enable-leader-migration
        endpoint-updates-batch-period endpointslice-updates-batch-period external-cloud-volume-plugin
        flex-volume-plugin-dir http2-max-streams-per-connection kube-api-burst kube-api-content-type kube-api-qps
        kubeconfig leader-elect-resource-lock leader-elect-resource-name leader-elect-resource-namespace
        leader-migration-config legacy-service-account-token-clean-up-period log-flush-frequency
        log-json-info-buffer-size log-json-split-stream log-text-info-buffer-size log-text-split-stream logging-format
        master max-endpoints-per-slice min-compatibility-version min-resync-period
        mirroring-concurrent-service-endpoint-syncs mirroring-endpointslice-updates-batch-period
        mirroring-max-endpoints-per-subset namespace-sync-period node-cidr-mask-size-ipv4 node-monitor-period
        node-startup-grace-period permit-address-sharing permit-port-sharing profiling pv-recycler-increment-timeout-nfs
        pv-recycler-minimum-timeout-hostpath pv-recycler-minimum-timeout-nfs pv-recycler-pod-template-filepath-hostpath
        pv-recycler-pod-template-filepath-nfs pv-recycler-timeout-increment-hostpath pvclaimbinder-sync-period
        requestheader-allowed-names requestheader-client-ca-file requestheader-extra-headers-prefix
        requestheader-group-headers requestheader-uid-headers requestheader-username-headers resource-quota-sync-period
        route-reconciliation-period secure-port service-cluster-ip-range show-hidden-metrics-for-version
        terminated-pod-gc-threshold tls-cert-file tls-cipher-suites tls-curve-preferences tls-min-version
        tls-private-key-file tls-sni-cert-key use-service-account-credentials v version vmodule
    """,
    "kube-scheduler": """
        allow-metric-labels allow-metric-labels-manifest authentication-kubeconfig authentication-skip-lookup
        authentication-token-webhook-cache-ttl authentication-tolerate-lookup-failure authorization-always-allow-paths
        authorization-kubeconfig authorization-webhook-cache-authorized-ttl authorization-webhook-cache-unauthorized-ttl
        bind-address cert-dir client-ca-file contention-profiling disable-http2-serving disabled-metrics
        emulated-version http2-max-streams-per-connection kube-api-burst kube-api-content-type kube-api-qps kubeconfig
        leader-elect-resource-lock leader-elect-resource-name leader-elect-resource-namespace log-flush-frequency
        log-json-info-buffer-size log-json-split-stream log-text-info-buffer-size log-text-split-stream logging-format
        master min-compatibility-version permit-address-sharing permit-port-sharing
        pod-max-in-unschedulable-pods-duration profiling requestheader-allowed-names requestheader-client-ca-file
        requestheader-extra-headers-prefix requestheader-group-headers requestheader-uid-headers
        requestheader-username-headers secure-port show-hidden-metrics-for-version tls-cert-file tls-cipher-suites
        tls-curve-preferences tls-min-version tls-private-key-file tls-sni-cert-key v version vmodule write-config-to
    """,
    "kubelet": """
        address anonymous-auth authentication-token-webhook authentication-token-webhook-cache-ttl authorization-mode
        authorization-webhook-cache-authorized-ttl authorization-webhook-cache-unauthorized-ttl bootstrap-kubeconfig
        cert-dir config config-dir contention-profiling cpu-cfs-quota cpu-cfs-quota-period cpu-manager-policy
        cpu-manager-policy-options cpu-manager-reconcile-period enable-controller-attach-detach
        enable-debugging-handlers enable-server enforce-node-allocatable event-burst event-qps eviction-minimum-reclaim
        exit-on-lock-contention experimental-allocatable-ignore-eviction experimental-mounter-path fail-cgroupv1
        fail-swap-on file-check-frequency hairpin-mode healthz-bind-address healthz-port housekeeping-interval
        http-check-frequency image-credential-provider-bin-dir image-credential-provider-config image-service-endpoint
        kernel-memcg-notification kube-api-burst kube-api-content-type kube-api-qps kube-reserved kube-reserved-cgroup
        kubeconfig kubelet-cgroups local-storage-capacity-isolation lock-file log-flush-frequency
        log-json-info-buffer-size log-json-split-stream log-text-info-buffer-size log-text-split-stream logging-format
        make-iptables-util-chains manifest-url manifest-url-header max-open-files max-pods maximum-dead-containers
        maximum-dead-containers-per-container memory-manager-policy minimum-container-ttl-duration
        minimum-image-ttl-duration node-status-max-images node-status-update-frequency oom-score-adj pods-per-core
        protect-kernel-defaults provider-id qos-reserved read-only-port register-node register-with-taints
        registry-burst registry-qps reserved-cpus reserved-memory runonce runtime-cgroups runtime-request-timeout
        seccomp-default serialize-image-pulls streaming-connection-idle-timeout system-cgroups system-reserved
        system-reserved-cgroup tls-cipher-suites tls-min-version topology-manager-policy topology-manager-policy-options
        topology-manager-scope v version vmodule volume-plugin-dir volume-stats-agg-period
    """,
    "kube-proxy": """
        bind-address bind-address-hard-fail cleanup config config-sync-period conntrack-max-per-core conntrack-min
        conntrack-tcp-be-liberal conntrack-tcp-timeout-close-wait conntrack-tcp-timeout-established
        conntrack-udp-timeout conntrack-udp-timeout-stream detect-local-mode healthz-bind-address init-only
        iptables-localhost-nodeports iptables-masquerade-bit iptables-min-sync-period iptables-sync-period
        ipvs-exclude-cidrs ipvs-min-sync-period ipvs-scheduler ipvs-strict-arp ipvs-sync-period ipvs-tcp-timeout
        ipvs-tcpfin-timeout ipvs-udp-timeout kube-api-burst kube-api-content-type kube-api-qps kubeconfig
        log-flush-frequency log-json-info-buffer-size log-json-split-stream log-text-info-buffer-size
        log-text-split-stream logging-format masquerade-all master metrics-bind-address nodeport-addresses oom-score-adj
        pod-bridge-interface pod-interface-name-prefix profiling show-hidden-metrics-for-version v version vmodule
        write-config-to
    """,
}
"""What the `--help` of the stock programs lists. A test compares it with them."""

IN_SOURCE = {
    "etcd": """
        config-file version
    """,
    "kube-apiserver": """
        apiserver-count audit-webhook-batch-initial-backoff default-watch-cache-size kubelet-port kubelet-read-only-port
    """,
    "kube-controller-manager": """
        allow-untagged-cloud node-sync-period
    """,
    "kube-proxy": """
        healthz-port metrics-port
    """,
    "cloud-controller-manager": """
        allocate-node-cidrs allow-metric-labels allow-metric-labels-manifest allow-untagged-cloud
        authentication-kubeconfig authentication-skip-lookup authentication-token-webhook-cache-ttl
        authentication-tolerate-lookup-failure authorization-always-allow-paths authorization-kubeconfig
        authorization-webhook-cache-authorized-ttl authorization-webhook-cache-unauthorized-ttl bind-address cert-dir
        cidr-allocator-type client-ca-file cluster-name concurrent-node-status-updates concurrent-node-syncs
        concurrent-service-syncs contention-profiling controller-start-interval controllers disable-http2-serving
        disabled-metrics emulated-version enable-leader-migration external-cloud-volume-plugin
        http2-max-streams-per-connection kube-api-burst kube-api-content-type kube-api-qps kubeconfig
        leader-elect-resource-lock leader-elect-resource-name leader-elect-resource-namespace leader-migration-config
        log-flush-frequency log-json-info-buffer-size log-json-split-stream log-text-info-buffer-size
        log-text-split-stream logging-format master min-resync-period node-sync-period permit-address-sharing
        permit-port-sharing profiling requestheader-allowed-names requestheader-client-ca-file
        requestheader-extra-headers-prefix requestheader-group-headers requestheader-uid-headers
        requestheader-username-headers secure-port show-hidden-metrics-for-version tls-cert-file tls-cipher-suites
        tls-curve-preferences tls-min-version tls-private-key-file tls-sni-cert-key use-service-account-credentials v
        version vmodule webhook-bind-address webhook-cert-dir webhook-disable-http2-serving webhook-secure-port
        webhook-tls-cert-file webhook-tls-cipher-suites webhook-tls-curve-preferences webhook-tls-min-version
        webhook-tls-private-key-file webhook-tls-sni-cert-key webhooks
    """,
}
"""The flags that are hidden, that are newer than the programs of the test, or whose program is not published."""

_OURS_INSTEAD = {
    "emulated-version": "--kubernetes-version",
    "healthz-port": "--health-port",
    "kubeconfig": "--server",
    "master": "--server",
    "v": "--log-level",
}


class ComponentCommand(click.Command):
    """The command of a component that stands for the program `upstream`, and tells its flags from mistyped ones."""

    def __init__(self, *args: Any, upstream: str, **settings: Any) -> None:
        super().__init__(*args, **settings)
        self.upstream = upstream

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        try:
            return super().parse_args(ctx, args)
        except click.NoSuchOption as error:
            if refusal := self.refusal_of(error.option_name.lstrip("-")):
                raise click.UsageError(refusal, ctx) from None
            raise

    def refusal_of(self, flag: str) -> str:
        """Returns the message for a flag, without its dashes, that only upstream's program has; otherwise ""."""
        upstream_flags = IN_HELP.get(self.upstream, "").split() + IN_SOURCE.get(self.upstream, "").split()
        if flag not in upstream_flags:
            return ""
        instead = _OURS_INSTEAD.get(flag)
        hint = f": see {instead}" if any(instead in parameter.opts for parameter in self.params) else ""
        return f"the flag --{flag} of {self.upstream} is not supported here{hint}"
