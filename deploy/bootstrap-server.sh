#!/usr/bin/env bash
# Prepares a Debian or Ubuntu server for peerage workers. It installs packages, and sets the host's firewall
# so that only the other servers can reach the peer ports. Run it as often as you like.
#
#   sudo [PEER_PORT=7946] [PEER_PORT_RANGE=16] [PEER_CIDR=10.0.0.0/16[,...]] deploy/bootstrap-server.sh [options]
#
#     --dry-run               print what would be done, change nothing
#     --firewall WHICH        nftables, iptables, ufw; default: what the host uses
#     --engine docker|none    none: install no container engine
#
# It opens PEER_PORT_RANGE ports from PEER_PORT on, UDP and TCP. A server needs one for each worker, and one
# more. The firewall gets two kinds of rules:
#   open    accept packets from PEER_CIDR. This rule comes before all others, because some images (Oracle
#           Cloud) have a REJECT at the end, and peers would see "No route to host".
#   guard   drop packets from anywhere else, before Docker translates their address. The usual INPUT rules do
#           not see packets to ports that Docker publishes. (With ufw this rule is not needed: ufw denies by
#           default, and the compose file publishes on the private address only.)
# To change the rules, run the script again with other values. They survive a reboot, in these places:
#   nftables   /etc/nftables.d/peerage.nft, which /etc/nftables.conf includes
#   iptables   /etc/iptables/rules.v4 and rules.v6
#   ufw        among ufw's own rules
# With nftables, the script replaces `flush ruleset` in /etc/nftables.conf, which would remove Docker's rules at each
# reload. If you later add a table to that file, run the script again.
set -euo pipefail

die()
{
    echo "bootstrap-server.sh: $*" >&2
    exit 1
}

# ---- input: checked before anything is changed

dry_run=
firewall=
engine=docker
while [ $# -gt 0 ]; do
    case $1 in
    --dry-run) dry_run=yes ;;
    --firewall) firewall=${2:-} && shift ;;
    --engine) engine=${2:-} && shift ;;
    -h | --help) sed -n '2,/^set -e/{/^#/s/^# \{0,1\}//p}' "$0" && exit 0 ;;
    *) die "unknown option '$1'; takes --dry-run, --firewall, --engine" ;;
    esac
    shift
done
case $firewall in "" | nftables | iptables | ufw) ;; *) die "--firewall got '$firewall', takes nftables, iptables or ufw" ;; esac
case $engine in docker | none) ;; *) die "--engine got '$engine', takes docker or none" ;; esac

ports=${PEER_PORT_RANGE:-16}
[[ $ports =~ ^[1-9][0-9]{0,3}$ && $ports -le 1024 ]] ||
    die "PEER_PORT_RANGE got '$ports', takes a number from 1 to 1024"
first=${PEER_PORT:-7946}
[[ $first =~ ^[1-9][0-9]{0,4}$ && $first -le $((65536 - ports)) ]] ||
    die "PEER_PORT got '$first', takes a port from 1 to $((65536 - ports))"
last=$((first + ports - 1))

# v4_network A.B.C.D/P: is this a network without host bits?
v4_network()
{
    local octets='([0-9]|[1-9][0-9]|1[0-9]{2}|2[0-4][0-9]|25[0-5])' number
    [[ $1 =~ ^$octets\.$octets\.$octets\.$octets/([0-9]|[12][0-9]|3[0-2])$ ]] || return
    number=$(((BASH_REMATCH[1] << 24) | (BASH_REMATCH[2] << 16) | (BASH_REMATCH[3] << 8) | BASH_REMATCH[4]))
    ((BASH_REMATCH[5] == 32 || (number & (0xffffffff >> BASH_REMATCH[5])) == 0))
}

v6_network()
{
    [[ $1 =~ ^[0-9a-fA-F:]*:[0-9a-fA-F:]*/([0-9]|[1-9][0-9]|1[01][0-9]|12[0-8])$ ]]
}

networks4=()
networks6=()
IFS=, read -ra networks <<<"${PEER_CIDR-10.0.0.0/16}"
for network in "${networks[@]}"; do
    network=${network//[[:space:]]/}
    if v4_network "$network"; then
        networks4+=("$network")
    elif v6_network "$network"; then
        networks6+=("$network")
    else
        die "PEER_CIDR got '$network', takes networks such as 10.0.0.0/16, without host bits"
    fi
done
[ $((${#networks4[@]} + ${#networks6[@]})) -gt 0 ] ||
    die "PEER_CIDR got '', takes networks such as 10.0.0.0/16, without host bits"

# Tests use another root folder than /.
etc=${SYSTEM_ROOT:-}/etc
PATH=$PATH:/usr/sbin:/sbin
[ -n "$dry_run" ] || [ "$(id -u)" -eq 0 ] || die "needs root; --dry-run does not"

# ---- run commands, or with --dry-run print them

say() { echo "$*"; }
has() { command -v "$1" >/dev/null 2>&1; }

run()
{
    if [ -n "$dry_run" ]; then
        printf '+'
        printf ' %q' "$@"
        printf '\n'
    else
        "$@"
    fi
}

# feed COMMAND...: runs it with the standard input given
feed()
{
    if [ -n "$dry_run" ]; then
        printf '+'
        printf ' %q' "$@"
        printf ' <<END\n'
        sed 's/^/    /'
        printf 'END\n'
    else
        "$@"
    fi
}

# write_file PATH: writes the standard input to the file, if that changes it
write_file()
{
    local content
    content=$(cat)
    [ "$(cat "$1" 2>/dev/null)" != "$content" ] || return 0
    if [ -n "$dry_run" ]; then
        printf '+ write %s:\n' "$1"
        printf '%s\n' "$content" | sed 's/^/    /'
    else
        mkdir -p "$(dirname "$1")"
        printf '%s\n' "$content" >"$1.new"
        chmod 644 "$1.new"
        mv "$1.new" "$1"
    fi
}

apt()
{
    run env DEBIAN_FRONTEND=noninteractive NEEDRESTART_MODE=a \
        apt-get -y -q -o DPkg::Lock::Timeout=300 "$@"
}

# join SEPARATOR WORD...
join()
{
    local separator=$1 out=$2
    shift 2
    for word in "$@"; do out+=$separator$word; done
    printf '%s' "$out"
}

# ---- packages

# Prints the best package of Compose that apt knows. Ubuntu's docker-compose is version 1, and Debian has no other.
compose_package()
{
    local name names=(docker-compose-v2 docker-compose-plugin)
    # Ubuntu's package would replace a Docker from Docker's own repository.
    if dpkg -s docker-ce-cli 2>/dev/null | grep '^Status: .* installed' >/dev/null; then
        names=(docker-compose-plugin)
    fi
    for name in "${names[@]}"; do
        if apt-cache show "$name" >/dev/null 2>&1; then
            echo "$name"
            return
        fi
    done
    echo docker-compose
}

install_packages()
{
    local packages=() lacks_compose='' compose
    if [ "$engine" = docker ]; then
        has docker || packages+=(docker.io)
        docker compose version >/dev/null 2>&1 || lacks_compose=yes
    fi
    [ "$firewall" != nftables ] || has nft || packages+=(nftables)
    has ip || packages+=(iproute2)
    # A new server knows no package before this.
    [ -z "${packages[*]}$lacks_compose" ] || apt update
    if [ -n "$lacks_compose" ]; then
        compose=$(compose_package)
        if [ "$compose" != docker-compose ] || ! has docker-compose; then
            packages+=("$compose")
        fi
        [ -z "$dry_run" ] || say "Note: after the update, apt may know a newer Compose than $compose"
    fi
    if [ ${#packages[@]} -eq 0 ]; then
        say "Packages: nothing is missing"
        return
    fi
    say "Packages: installing ${packages[*]}"
    apt install "${packages[@]}"
}

# ---- nftables

# Prints the base chains that filter input, from a ruleset of nft: "family table chain"
input_chains()
{
    awk '
        { sub(/#.*/, "") }
        $1 == "table" { family = NF > 3 || $3 != "{" ? $2 : "ip"; table = NF > 3 || $3 != "{" ? $3 : $2 }
        $1 == "chain" { chain = $2 }
        /type filter hook input/ && table != "peerage" { print family, table, chain }
    '
}

# accept FAMILY TABLE CHAIN: prints the rules that open the ports in this chain
accept_rules()
{
    local match="meta l4proto { tcp, udp } th dport $first-$last accept comment \"peerage\""
    if [ ${#networks4[@]} -gt 0 ] && [ "$1" != ip6 ]; then
        echo "insert rule $1 $2 $3 ip saddr { $(join ', ' "${networks4[@]}") } $match"
    fi
    if [ ${#networks6[@]} -gt 0 ] && [ "$1" != ip ]; then
        echo "insert rule $1 $2 $3 ip6 saddr { $(join ', ' "${networks6[@]}") } $match"
    fi
}

nft_set()       # NAME TYPE NETWORK...
{
    local name=$1 type=$2
    shift 2
    echo "    set $name {"
    echo "        type $type"
    echo "        flags interval"
    [ $# -eq 0 ] || echo "        elements = { $(join ', ' "$@") }"
    echo "    }"
}

nft_guard()
{
    # Declaring, deleting and defining the table replaces it in one transaction, if it exists or not.
    echo "table inet peerage"
    echo "delete table inet peerage"
    echo "table inet peerage {"
    nft_set peers4 ipv4_addr ${networks4[@]+"${networks4[@]}"}
    nft_set peers6 ipv6_addr ${networks6[@]+"${networks6[@]}"}
    cat <<END
    chain guard {
        type filter hook prerouting priority -150; policy accept;
        meta l4proto != { tcp, udp } accept
        th dport != $first-$last accept
        fib daddr type != local accept
        iifname "lo" accept
        # packets from containers of this host to its other workers
        iifname "docker*" accept
        iifname "br-*" accept
        iifname "podman*" accept
        ip saddr @peers4 accept
        ip6 saddr @peers6 accept
        counter drop
    }
}
END
}

# with_includes FILE: prints a file of nft, and those that it includes
with_includes()
{
    local pattern file
    cat "$1" 2>/dev/null || return 0
    while read -r pattern; do
        [[ $pattern == /* ]] || pattern=$etc/$pattern
        while read -r file; do
            [[ $file == */peerage.reset ]] || with_includes "$file"
        done < <(compgen -G "$pattern")
    done < <(sed -n 's/^[[:space:]]*include "\([^"]*\)".*/\1/p' "$1")
}

# "flush ruleset" also removes Docker's rules, and then no container can start. So CONF, and the service when it
# stops, remove only the tables that CONF defines.
spare_other_tables()    # CONF
{
    local reset=$etc/nftables.d/peerage.reset tables
    tables=$({ with_includes "$1" && echo "table inet peerage"; } | awk '
        { sub(/[#{].*/, ""); sub(/^[ \t]*(add|create) /, "") }
        $1 == "table" { print (NF > 2 ? $2 " " $3 : "ip " $2) }' | sort -u)
    {
        echo "# Written by peerage's bootstrap-server.sh, in place of \"flush ruleset\". Run it again after you add a table."
        awk '{ print "table " $0; print "delete table " $0 }' <<<"$tables"
    } | write_file "$reset"
    if [ -f "$1" ]; then
        sed -E "s|^[[:space:]]*flush ruleset[[:space:];]*(#.*)?\$|include \"$reset\"|" "$1" | write_file "$1"
    fi
    printf '[Service]\nExecStop=\nExecStop=/usr/sbin/nft -f %s\n' "$reset" |
        write_file "$etc/systemd/system/nftables.service.d/peerage.conf"
    if grep -qxE 'ip6? (filter|nat)' <<<"$tables"; then
        say "Note: $1 defines a table that Docker uses too; restart Docker after each reload of nftables"
    fi
}

use_nftables()
{
    local conf=$etc/nftables.conf ours=$etc/nftables.d/peerage.nft chains live
    chains=$({ cat "$conf" "$etc"/nftables.d/*.nft 2>/dev/null || true; } | input_chains | sort -u)
    live=$(nft list ruleset 2>/dev/null | input_chains | sort -u) || true

    {
        echo "# Written by peerage's bootstrap-server.sh: the peer ports, for peers only."
        nft_guard
        while read -r family table chain; do
            [ -z "$family" ] || accept_rules "$family" "$table" "$chain"
        done <<<"$chains"
    } | write_file "$ours"
    if ! grep -qsE "^ *include \"$etc/nftables.d/(peerage|\*)\.nft\"" "$conf"; then
        { if [ -f "$conf" ]; then cat "$conf"; else printf '#!/usr/sbin/nft -f\nflush ruleset\n'; fi
          printf 'include "%s"\n' "$ours"; } | write_file "$conf"
    fi
    spare_other_tables "$conf"
    if has systemctl && [ -d /run/systemd/system ] && [ -z "${SYSTEM_ROOT:-}" ]; then
        run systemctl daemon-reload
        run systemctl enable nftables.service
    fi

    # In one transaction: delete the rules of an earlier run, then add all rules.
    {
        nft -a list ruleset 2>/dev/null | awk '
            $1 == "table" { family = $2; table = $3 }
            $1 == "chain" { chain = $2 }
            table != "peerage" && /comment "peerage"/ { print "delete rule", family, table, chain, "handle", $NF }'
        nft_guard
        # iptables-nft keeps its chains in tables of these names, and can't read rules made by nft
        while read -r family table chain; do
            [ -z "$family" ] || [ "$chain" = INPUT ] || accept_rules "$family" "$table" "$chain"
        done <<<"$live"
    } | feed nft -f -
    while read -r family table chain; do
        if [ -n "$family" ] && ! grep -qxF "$family $table $chain" <<<"$chains"; then
            say "Note: chain $family $table $chain is not in $conf; let the program that makes it add these rules, or they are gone after a reboot"
        fi
    done <<<"$live"
}

# ---- iptables

# iptables_rules IPTABLES NETWORK...: prints input for iptables-restore --noflush that replaces our rules in
# this network namespace
iptables_rules()
{
    local tool=$1 network protocol interface
    shift
    echo "*filter"
    echo ":PEERAGE - [0:0]"
    "$tool" -t filter -S INPUT | sed -n '/ -j PEERAGE$/s/^-A/-D/p'
    for network in "$@"; do
        echo "-A PEERAGE -s $network -j ACCEPT"
    done
    for protocol in udp tcp; do
        echo "-I INPUT 1 -p $protocol -m $protocol --dport $first:$last -j PEERAGE"
    done
    echo COMMIT
    echo "*mangle"
    echo ":PEERAGE - [0:0]"
    "$tool" -t mangle -S PREROUTING | sed -n '/ -j PEERAGE$/s/^-A/-D/p'
    # packets from containers of this host to its other workers; + is the wildcard of iptables
    for interface in lo docker+ br-+ podman+; do
        echo "-A PEERAGE -i $interface -j RETURN"
    done
    for network in "$@"; do
        echo "-A PEERAGE -s $network -j RETURN"
    done
    echo "-A PEERAGE -j DROP"
    for protocol in tcp udp; do
        echo "-A PREROUTING -p $protocol -m $protocol --dport $first:$last -m addrtype --dst-type LOCAL -j PEERAGE"
    done
    echo COMMIT
}

# Adds our rules to the rules file of the host. The file is loaded and saved in a temporary network namespace.
# The live rules can't be saved, because they contain those that Docker adds at its start.
iptables_file()
{
    local tool=$1 file=$2
    shift 2
    export first last
    # shellcheck disable=SC2016
    unshare --net -- bash -c "set -euo pipefail; $(declare -f iptables_rules)"'
        tool=$1 file=$2
        shift 2
        [ ! -s "$file" ] || "$tool-restore" <"$file"
        iptables_rules "$tool" "$@" | "$tool-restore" --noflush
        "$tool-save" | sed -E "/^#/d; s/ \[[0-9]+:[0-9]+\]$/ [0:0]/"' - "$tool" "$file" "$@"
}

use_iptables()
{
    local tool version
    for version in 4 6; do
        tool=iptables
        local networks=(${networks4[@]+"${networks4[@]}"})
        if [ $version = 6 ]; then
            tool=ip6tables
            networks=(${networks6[@]+"${networks6[@]}"})
            # a kernel without IPv6 needs no rules for it
            "$tool" -S INPUT >/dev/null 2>&1 || continue
        fi
        iptables_rules "$tool" ${networks[@]+"${networks[@]}"} | feed "$tool-restore" --noflush
        if [ -n "$dry_run" ]; then
            say "+ write $etc/iptables/rules.v$version: what it holds now, and these"
        else
            iptables_file "$tool" "$etc/iptables/rules.v$version" ${networks[@]+"${networks[@]}"} |
                write_file "$etc/iptables/rules.v$version"
        fi
    done
    has netfilter-persistent || [ -n "${SYSTEM_ROOT:-}" ] ||
        say "Note: install iptables-persistent; without it, nothing loads $etc/iptables/rules.v4 at boot"
}

# ---- ufw

use_ufw()
{
    local network protocol wanted=() line
    for network in ${networks4[@]+"${networks4[@]}"} ${networks6[@]+"${networks6[@]}"}; do
        for protocol in udp tcp; do
            wanted+=("allow from $network to any port $first:$last proto $protocol comment 'peerage'")
        done
    done
    # ports that an earlier run opened for other networks or with other numbers
    while read -r line; do
        if [[ $line == "ufw "*"comment 'peerage'" ]] &&
            ! grep -qxF "${line#ufw }" <<<"$(printf '%s\n' "${wanted[@]}")"; then
            line=${line#ufw }
            # words of a rule
            # shellcheck disable=SC2086
            run ufw delete ${line% comment *}
        fi
    done < <(ufw show added 2>/dev/null)
    for line in "${wanted[@]}"; do
        # shellcheck disable=SC2086
        run ufw ${line% comment *} comment peerage
    done
}

# ---- which firewall

choose_firewall()
{
    if has ufw && grep -q '^Status: active' <<<"$(ufw status 2>/dev/null)"; then
        echo ufw
    elif has netfilter-persistent || [ -s "$etc/iptables/rules.v4" ]; then
        echo iptables
    else
        echo nftables
    fi
}

[ -n "$firewall" ] || firewall=$(choose_firewall)
install_packages
say "Firewall ($firewall): UDP and TCP ports $first to $last for $(join ', ' ${networks4[@]+"${networks4[@]}"} ${networks6[@]+"${networks6[@]}"})"
"use_$firewall"
say "The cloud's own firewall (security list, security group) must allow the same:"
say "UDP and TCP $first-$last from $(join ', ' ${networks4[@]+"${networks4[@]}"} ${networks6[@]+"${networks6[@]}"})"
