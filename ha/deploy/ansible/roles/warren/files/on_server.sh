#!/bin/bash
# The steps of a deployment that happen on a server, as root. Both ha/deploy/servers and the Ansible role run this file there,
# so that they do the same.
#
#   on_server.sh [--dry-run] [--service COMMAND] STEP [WORD ...]
#
# Both send this text in front of the data for standard input, so nothing is left behind on the server.
#
# A step looks first and does only what is missing. Each change is told in a line "changed: ...", or with --dry-run in a line
# "would: ...", and then not made. What stands against it goes to standard error, with exit code 1.
set -eu
PATH=$PATH:/usr/local/sbin:/usr/sbin:/sbin

settings=/etc/warren/warren.conf
membership=/etc/warren/conf.d/membership.conf
data=/var/lib/warren
socket=/run/warren/warren.sock
log=/var/log/warren/warren.log
state=/var/lib/misc   # where warrenctl remembers an unfinished restart
proxy_settings=/etc/haproxy/haproxy.cfg
keepalived_settings=/etc/keepalived/keepalived.conf
proxy_mark='# Written by ha/deploy'

dry_run=no
service=systemctl

fail() {
    echo "$*" >&2
    exit 1
}

# change SENTENCE: tells of a change, and is false when it is only to be told.
change() {
    if [ "$dry_run" = yes ]; then
        echo "would: $*"
        return 1
    fi
    echo "changed: $*"
}

installed_version() { dpkg-query -W -f '${Version}' "${1:-warren}" 2>/dev/null || true; }

runs() { [ -S "$socket" ] && warrenctl --quiet ping >/dev/null 2>&1; }

# The configured node ID. An identity whose ID the cluster has assigned names it on a later line.
node_in() { sed -n -e 's/^node\.id = //p' -e 's/^configured\.id = //p' "$1" 2>/dev/null | tail -n 1 || true; }

# The names of all members, of the node that runs here.
members() {
    warrenctl --quiet cluster_status --formatter json 2>/dev/null |
        python3 -c 'import json, sys; print(*json.load(sys.stdin)["disk_nodes"])'
}

is_witness() { grep -qs '^node\.witness = true' "$data/identity"; }

# The cluster's role in disaster recovery and the other site's addresses.
site_facts() {
    warrenctl --quiet standby status --formatter json 2>/dev/null | python3 -c '
import json, sys
site = json.load(sys.stdin)
print("role=" + site["role"], "site_peers=" + ",".join(site["peers"] or []), sep="\n")' 2>/dev/null || true
}

# What the caller plans with, as NAME=VALUE.
facts() {
    echo "version=$(installed_version)"
    echo "data_of=$(node_in "$data/identity")"
    echo "data_kind=$(is_witness && echo witness || echo server)"
    echo "configured=$(node_in "$membership")"
    printf '%s\n' role= site_peers=
    if runs; then
        site_facts
        echo runs=yes
        echo "members=$(members || true)"
    else
        echo runs=no
        echo members=
    fi
}

# secret [FILE]: the cluster's secret or the pair's, for servers that have none yet.
secret() { cat "/etc/warren/${1:-secret}" 2>/dev/null || true; }

apt_install() {
    DEBIAN_FRONTEND=noninteractive apt-get install -q -y --no-install-recommends -o Dpkg::Options::=--force-confold \
        -o Dpkg::Use-Pty=0 "$1" >/tmp/warren-apt.log 2>&1 || {
        tail -n 15 /tmp/warren-apt.log >&2
        fail "apt could not install $1; see /tmp/warren-apt.log on the server"
    }
}

# A node older than 1.2 cannot be a peer of this version.
refuse_old_node() {
    case $(installed_version) in 0.* | 1.[01].*) runs || return 0 ;; *) return 0 ;; esac
    fail "this server runs warren $(installed_version), but a rolling upgrade needs 1.2 or later. Upgrade to 1.2 first, with the" \
        "deployment files of 1.2, or stop all nodes and run 'up' to upgrade them together; see docs/operate/upgrade.md"
}

# The new version has no bridge, and its package would replace the warrenctl that can finish one.
refuse_bridge() {
    case $(installed_version) in 1.[012].*) runs || return 0 ;; *) return 0 ;; esac
    warrenctl --quiet list_parameters -p warren-migration 2>/dev/null | grep -Eq '^(migration-link|migration\smain)\s' || return 0
    fail "a migration through the two-way bridge is in progress. It holds confirmed messages, and the new version has no bridge;" \
        "finish it first, with migrate finish or migrate rollback of the warrenctl of Warren 1.2.0, which is still installed"
}

# install VERSION PACKAGE: a file on this server, or a name that apt knows (then VERSION is "apt").
install_package() {
    refuse_old_node
    have=$(installed_version) want=$1
    if [ "$want" = apt ]; then
        want=$(apt-cache policy "$2" 2>/dev/null | sed -n 's/^ *Candidate: //p')
        case $want in "" | "(none)") fail "apt cannot find the package $2; set warren_package to a .deb file" ;; esac
    fi
    if [ "$have" = "$want" ]; then
        echo "warren $have is already installed, so the package is skipped"
        return 0
    fi
    if [ -n "$have" ] && dpkg --compare-versions "$want" lt "$have"; then
        fail "warren $have is installed, which is newer than $want; downgrades are not supported"
    fi
    refuse_bridge
    if change "install warren $want${have:+ (replaces $have)}"; then
        apt_install "$2"
    fi
}

restart_for() {
    case $1 in *.conf) if runs; then echo " (requires a service restart)"; fi ;; esac
}

# differs_only_in_comments NEW OLD: such a change needs no restart, which would disconnect clients.
differs_only_in_comments() {
    [ -e "$2" ] && ! cmp -s "$1" "$2" && [ "$(sed '/^ *#/d' "$1" | md5sum)" = "$(sed '/^ *#/d' "$2" | md5sum)" ]
}

# put MODE FILE: the file's new text comes on standard input. Root owns it, and the service may read it.
put() {
    refuse_old_node
    new=$(mktemp)
    cat >"$new"
    what="write $2$(restart_for "$2")"
    if [ "${2%.conf}" != "$2" ] && differs_only_in_comments "$new" "$2"; then
        what="update the comments in $2"
        touch -r "$2" "$new" # is_outdated compares this time with the start of the node.
    fi
    if ! cmp -s "$new" "$2" && change "$what"; then
        mkdir -p "$(dirname "$2")"
        chmod "$1" "$new"
        if getent group warren >/dev/null; then chgrp warren "$new"; fi
        cp -p "$new" "$2.new"
        mv "$2.new" "$2"
    fi
    rm -f "$new"
}

check_settings() {
    warrend --config "$settings" --check-config >/dev/null 2>/tmp/warren-check.log || {
        cat /tmp/warren-check.log >&2
        fail "the configuration is invalid; the service was not started or restarted"
    }
}

start() {
    if ! runs && change "start the service"; then
        $service enable warren
        $service start warren
    fi
}

# An interrupted restart may have left the node drained, which the step `restart` ends.
is_restarting() { [ -e "$state/warren/rolling/this-node.json" ]; }

wait_until_ready() {
    [ "$dry_run" = no ] || return 0
    if is_restarting && runs; then return 0; fi
    if ! warrenctl --quiet await_startup -t "${1:-120}" >/dev/null 2>&1; then
        tail -n 5 "$log" >&2 || true
        fail "the node is not ready after ${1:-120} seconds; the last lines of $log are shown above"
    fi
}

# What the process has read at its start, or was started from, is newer than the process.
is_outdated() {
    for file in "$settings" /etc/warren/conf.d/*.conf /etc/warren/secret /var/lib/dpkg/info/warren.list; do
        if [ "$file" -nt "$socket" ]; then return 0; fi
    done
    return 1
}

roll() {
    # The package is installed by now, so it is too late for the upgrade check to refuse. The warrenctl of 1.2 has no such option.
    accept=$(warrenctl help rolling | grep -o -m 1 -e --accept-changes || true)
    # shellcheck disable=SC2016 # The command reads the variable itself.
    XDG_STATE_HOME=$state service=$service warrenctl --quiet rolling --this-node --allow-downtime ${accept:+"$accept"} \
        --run '$service restart warren' >/dev/null || fail "the node's log is $log"
}

# An upgrade must not go on to the next server if the new version does not start on this one.
restart() {
    if ! runs; then
        [ "$dry_run" = yes ] || fail "the node is not running; see $log, start the service, and try again"
        return 0
    fi
    if is_restarting && change "finish the interrupted restart"; then roll; fi
    if is_outdated && change "restart the service to apply the changes"; then roll; fi
}

stop() {
    if runs; then change "stop the service" || return 0; fi
    # Also one that does not answer: the data must be nobody's afterwards.
    [ "$dry_run" = yes ] || $service stop warren
}

# pair enable PEERS OTHER_ROLE, pair follow PEERS: makes this site the primary or the standby of a new pair. A site that is
# already paired only takes the addresses and the secret.
pair() {
    role=$(site_facts | sed -n 's/^role=//p') action=$1
    case $1/${role:-alone}/${3:-} in
        enable/alone/ | enable/alone/alone) what="make this site the primary of $2" ;;
        enable/alone/*) fail "this site is not paired, but the other one has the role $3; fail over to the other site first" ;;
        follow/alone/*) what="make this site the standby of $2" ;;
        *) what="set the addresses of the other site to $2" action=enable ;;
    esac
    if change "$what"; then
        warrenctl --quiet standby "$action" --peer "$2" --secret-file /etc/warren/standby-secret >/dev/null
    fi
}

# forget NAME: gives a dead member up, on behalf of the whole cluster.
forget() {
    case " $(members) " in
        *" warren@$1 "*) ;;
        *) return 0 ;;
    esac
    if change "permanently remove warren@$1 from the cluster"; then
        warrenctl --quiet forget_cluster_node "warren@$1"
    fi
}

# put_aside NUMBER: data of another node than NUMBER makes room for it.
put_aside() {
    have=$(node_in "$data/identity")
    if [ -z "$have" ] || [ "$have" = "$1" ]; then return 0; fi
    if change "move the data of node $have aside"; then
        $service stop warren
        warrend --config "$settings" --reset-only
    fi
}

# Backups cover $data only, so they would miss the data of a node that is configured to use another directory.
check_data_dir() {
    used=$(sed -n 's/^[[:space:]]*data_dir[[:space:]]*=[[:space:]]*//p' "$settings" "${membership%/*}"/*.conf 2>/dev/null |
        tail -n 1 | sed "s/[[:space:]]#.*//; s/['\"]//g; s|/*[[:space:]]*\$||")
    [ "${used:-$data}" = "$data" ] || fail "data_dir is $used, but save and restore support only $data; see docs/operate/backup.md"
}

has_no_copy() {
    check_data_dir
    [ -e "$data/identity" ] || fail "$data contains no node's data to back up"
    [ ! -e "$1/warren.tar" ] || fail "$1 already contains a backup; choose another directory"
}

# save FOLDER: a copy of the data, whole because all nodes are stopped. What was once put aside stays behind.
save() {
    has_no_copy "$1"
    if change "back up $data to $1/warren.tar"; then
        mkdir -p "$1"
        (umask 077 && tar -C / --dereference --sparse --exclude="${data#/}/aside-*" --exclude="${data#/}/damaged-*" \
            -cf "$1/warren.tar.part" "${data#/}" "${membership#/}")
        mv "$1/warren.tar.part" "$1/warren.tar"
    fi
}

has_copy() {
    check_data_dir
    [ -f "$1/warren.tar" ] || fail "the backup $1/warren.tar does not exist"
    tar -tf "$1/warren.tar" "${data#/}/identity" >/dev/null || fail "the backup $1/warren.tar is incomplete or contains no node's data"
}

restore() {
    has_copy "$1"
    change "move the current data aside and restore $1/warren.tar" || return 0
    if [ -n "$(ls -A -I lost+found "$data/" 2>/dev/null)" ]; then warrend --config "$settings" --reset-only; fi
    tar -C / --keep-directory-symlink -xpf "$1/warren.tar"
}

# HAProxy's file may be replaced when nobody has written into it: it is missing, ours, or as Debian's package brought it.
proxy_is_ours() {
    [ -e "$proxy_settings" ] || return 0
    grep -q "^$proxy_mark" "$proxy_settings" ||
        dpkg-query -W -f '${Conffiles}\n' haproxy 2>/dev/null | grep -q "$(md5sum <"$proxy_settings" | cut -d ' ' -f 1)"
}

# proxy: the configuration comes on standard input.
proxy() {
    proxy_is_ours || fail "$proxy_settings has local changes and was not overwritten; add the output of 'warrenctl haproxy-config' to it"
    new=$(mktemp)
    { echo "$proxy_mark. The next run overwrites this file."; cat; } >"$new"
    if differs_only_in_comments "$new" "$proxy_settings"; then
        if change "update the comments in $proxy_settings"; then cat "$new" >"$proxy_settings"; fi
    elif ! cmp -s "$new" "$proxy_settings" && change "configure and restart HAProxy"; then
        [ -n "$(installed_version haproxy)" ] || apt_install haproxy
        haproxy -q -c -f "$new" || fail "HAProxy rejected the generated configuration; $proxy_settings was not changed"
        cat "$new" >"$proxy_settings"
        $service enable haproxy
        $service restart haproxy
        if [ -s "$keepalived_settings" ]; then wait_for_keepalived; fi
    fi
    rm -f "$new"
}

# keepalived needs two good checks, a second apart, before it can take over from the proxy that is restarted next.
wait_for_keepalived() { sleep 3; }

# interface ADDRESS: the network interface that has this address.
interface() {
    command -v ip >/dev/null || fail "a floating address requires the package iproute2; install it"
    ip -4 -o address show to "$1" 2>/dev/null | awk 'NR == 1 { print $2 }' | grep . ||
        fail "no network interface has the IPv4 address $1; set warren_address to this proxy's address in the floating address's subnet"
}

# floating_address: keepalived's configuration comes on standard input.
floating_address() {
    [ ! -s "$keepalived_settings" ] || grep -q "^$proxy_mark" "$keepalived_settings" ||
        fail "$keepalived_settings has local changes and was not overwritten; see docs/operate/deploy.md"
    new=$(mktemp)
    { echo "$proxy_mark. The next run overwrites this file."; cat; } >"$new"
    for name in keepalived socat; do
        if ! command -v "$name" >/dev/null && change "install $name"; then apt_install "$name"; fi
    done
    if differs_only_in_comments "$new" "$keepalived_settings"; then
        if change "update the comments in $keepalived_settings"; then cat "$new" >"$keepalived_settings"; fi
    elif ! { cmp -s "$new" "$keepalived_settings" && pidof -q keepalived; } && change "configure and restart keepalived"; then
        keepalived --config-test --use-file="$new" ||
            fail "keepalived rejected the generated configuration; $keepalived_settings was not changed"
        cat "$new" >"$keepalived_settings"
        $service enable keepalived
        $service restart keepalived
        wait_for_keepalived
    fi
    rm -f "$new"
}

while [ $# -gt 0 ]; do
    case $1 in
        --dry-run) dry_run=yes ;;
        --service)
            service=$2
            shift
            ;;
        *) break ;;
    esac
    shift
done
[ "$(id -u)" = 0 ] || fail "deployment requires root; connect as root or as a user with passwordless sudo"
command -v apt-get >/dev/null || fail "deployment supports only Debian; for other systems, see docs/operate/install.md"
step=$1
shift
case $step in
    facts | secret | put | start | restart | stop | pair | forget | put_aside | save | has_copy | has_no_copy | restore | proxy | wait_until_ready | check_settings)
        "$step" "$@"
        ;;
    interface | floating_address) "$step" "$@" ;;
    install) install_package "$@" ;;
    settle) [ "$dry_run" = yes ] || warrenctl --quiet await_settled -t "${1:-3600}" ;;
    *) fail "unknown step $step" ;;
esac
