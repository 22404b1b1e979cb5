# Sourced by scripts/setup: installs the Debian packages that tests use, and leaves none of their servers running or enabled.

declare -A SERVICE_OF_PACKAGE=(
    [etcd-server]=etcd [nginx-light]=nginx [containerd]=containerd [docker-registry]=docker-registry [postgresql]=postgresql
)
POLICY=/usr/sbin/policy-rc.d

missing_packages() {
    has kubectl || echo kubernetes-client
    has etcd || echo etcd-server
    has etcdctl || echo etcd-client
    has h2load || echo nghttp2-client
    has nginx || echo nginx-light
    has containerd || echo containerd
    has runc || echo runc
    has crun || echo crun
    has busybox && ! ldd "$(command -v busybox)" &>/dev/null || echo busybox-static
    [ -e /usr/share/i18n/locales/de_DE ] || echo locales
    has docker-registry || echo docker-registry
    [ -x /usr/lib/cni/bridge ] || echo containernetworking-plugins
    has iptables || echo iptables
    has nft || echo nftables
    has conntrack || echo conntrack
    has ip || echo iproute2
    has curl || echo curl
    has dig || echo bind9-dnsutils
    has newuidmap || echo uidmap
    has npm || echo npm
    [ -d /etc/ssh ] || echo openssh-client
    [ "$option" != --no-browser ] || return 0
    has chromium || echo chromium
    has chromedriver || echo chromium-driver
    has tsc || echo node-typescript
    [[ $option = --long || $option = --release ]] || return 0
    has javac || echo default-jdk-headless
    has wget || echo wget
    has redis-check-rdb || echo redis-tools
    compgen -G '/usr/lib/postgresql/*/bin/initdb' >/dev/null || echo postgresql
}

has() { command -v "$1" >/dev/null; }

# It runs in a subshell, so that its trap also cleans up after an error or Ctrl-C.
install_system_packages() (
    PATH=$PATH:/usr/sbin:/sbin
    mapfile -t packages < <(missing_packages)
    [ ${#packages[@]} -gt 0 ] || return 0
    if [ "$(id -u)" != 0 ] || ! has apt-get; then
        say "tests that need these Debian packages are skipped, because installing them needs root and apt: ${packages[*]}"
        return 0
    fi
    say "installing ${packages[*]}"
    mapfile -t services < <(new_services "${packages[@]}")
    trap 'disable_services "${services[@]}"; allow_service_starts' EXIT
    forbid_service_starts
    apt_get update || true
    ! apt_install "${packages[@]}" 2>/dev/null || return 0
    # One package that this distribution lacks, or that conflicts with another, must not keep the rest out.
    for package in "${packages[@]}"; do
        apt_install "$package" || say "could not install $package: going on without"
    done
)

apt_install() { apt_get install --yes --no-install-recommends --no-remove "$@"; }

apt_get() { MINIK8S_SETUP=1 DEBIAN_FRONTEND=noninteractive apt-get -qq -o Dpkg::Use-Pty=0 "$@" >/dev/null; }

# The policy applies only to our own calls of apt-get, so it does no harm if `kill -9` leaves it behind.
forbid_service_starts() {
    [ ! -e $POLICY ] || return 0
    printf '#!/bin/sh\n[ -z "$MINIK8S_SETUP" ] || exit 101\n' >$POLICY
    chmod +x $POLICY
}

allow_service_starts() { ! grep -qs MINIK8S_SETUP $POLICY || rm $POLICY; }

# Prints the services of these packages, except for those that the machine has already: they are the user's.
new_services() {
    local package service
    for package in "$@"; do
        service=${SERVICE_OF_PACKAGE[$package]:-}
        [ -z "$service" ] || systemctl is-enabled "$service" &>/dev/null || systemctl is-active "$service" &>/dev/null || echo "$service"
    done
}

# Debian enables the service of a new package for the next boot, whatever the policy says.
disable_services() {
    local service
    for service in "$@"; do
        [ ! -d /run/systemd/system ] || systemctl stop "$service" || true
        [ ! -e "/etc/init.d/$service" ] || update-rc.d "$service" disable || true
        rm -f /etc/systemd/system/*.wants/"$service".service
    done
}
