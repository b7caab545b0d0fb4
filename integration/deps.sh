#!/bin/sh
# Usage: deps.sh [-n] [core|test|long|bench|kernels]
#
# Installs the missing Debian packages that the lab needs, and those for "make test", all tests, the
# long tests, the benchmark or kernels.sh. Prints nothing if no package is missing. Without apt-get, or
# without root or sudo, it says what to install and exits with 1. With -n it only names the missing packages.
set -eu

dry=false
if [ "${1-}" = -n ]; then
	dry=true
	shift
fi

list=${1-}
missing=""

# need PACKAGE COMMAND...: adds PACKAGE to the missing ones if COMMAND fails.
need() {
	package=$1
	shift
	"$@" >/dev/null 2>&1 || missing="$missing $package"
}

# static PROGRAM: succeeds if PROGRAM is in PATH, and needs no shared library.
static() {
	path=$(command -v "$1") && ! ldd "$path"
}

PATH=$PATH:${SBIN-/usr/sbin:/sbin}
need iproute2 command -v ip  # the hosts are made with it
need nftables command -v nft # a host is disconnected with its firewall
case $list in
core | test)
	need systemd-container command -v systemd-nspawn # it boots systemd on the hosts
	need procps command -v pgrep                     # tests look for processes with it
	;;
esac
case $list in
test)
	need nginx-light command -v nginx                # a web server behind the address
	need curl command -v curl                        # its client
	need python3 test -x /usr/bin/python3            # the tutorial's application
	need jq command -v jq                            # the hooks in examples/cloud read JSON with it
	need shellcheck command -v shellcheck            # it reads those hooks
	need iputils-ping command -v ping                # a check under systemd runs it
	need psmisc command -v killall                   # and this one
	need chromium command -v chromium                # the status page is looked at with it
	need prometheus command -v promtool              # it reads the alerts and the metrics
	need zsh command -v zsh                          # it completes command lines, as bash does
	need fish command -v fish                        # so does this one
	need keepalived command -v keepalived            # import is compared with it
	need haproxy command -v haproxy                  # a recipe puts the address in front of it
	need radvd command -v radvd                      # it advertises a shared default route
	need dnsmasq-base command -v dnsmasq             # it advertises the subnet of an address
	need mandoc command -v mandoc                    # it reads the manual pages
	need mkdocs command -v mkdocs                    # it writes the documentation as a site
	need lintian command -v lintian                  # it reads the packages of a release
	need rpm command -v rpm                          # so does this one
	need docker.io command -v dockerd                # it runs the image on the hosts
	need docker-compose command -v docker-compose    # so does this one
	need ansible-core command -v ansible-playbook    # it runs examples/reload.yml
	need gcc command -v gcc                          # the race detector needs it
	need libc6-dev test -e /usr/include/stdlib.h     # the race detector needs it
	# A database behind the address. Patroni elects its primary in Consul.
	need postgresql ls /usr/lib/postgresql/*/bin/postgres
	need patroni command -v patroni
	need python3-consul /usr/bin/python3 -c 'import consul'
	;;
long)
	need network-manager command -v nmcli # it reconfigures a host's interface
	;;
bench)
	need keepalived command -v keepalived # its service does not start without a configuration
	need iputils-arping command -v arping # the script below "consul lock" announces with it
	need nginx-light command -v nginx     # the service that crashes or hangs
	need curl command -v curl             # keepalived checks it with this
	;;
kernels)
	need qemu-system-x86 command -v qemu-system-x86_64 # it runs the kernels of Debian releases
	need busybox-static static busybox                 # their only program, and they have no C library
	need kmod command -v depmod                        # finds out which modules need others
	need xz-utils command -v unxz                      # newer modules are compressed
	;;
esac

# Debian's systemd-container needs exactly its own version of systemd. One test of "make test" is
# no reason to upgrade the systemd of somebody's machine, so this takes it off the list in that case.
spare_systemd() {
	[ "$list" = core ] && [ "${CI-}" != true ] || return 0
	case $missing in *" systemd-container"*) ;; *) return 0 ;; esac
	# An upgrade has the installed version in brackets: Inst systemd [252.36-1] (252.39-1 ...)
	upgrades=$(apt-get install --simulate --no-install-recommends systemd-container 2>/dev/null |
		while read -r action package version _; do
			case "$action $version" in "Inst ["*) printf ' %s' "$package" ;; esac
		done)
	[ -n "$upgrades" ] || return 0
	missing=${missing% systemd-container*}${missing#* systemd-container}
	$dry || printf '%s\n' "systemd-container is not installed, because that would upgrade:$upgrades" \
		'A test that boots systemd cannot run without it. To install it:' \
		'  sudo apt-get install --no-install-recommends systemd-container' >&2
}

# Installing ntpsec would remove this machine's time service, and let ntpd set its clock. So the package is only unpacked.
unpack_ntpd() (
	[ "$list" = test ] && ! command -v ntpd && command -v apt-get || exit 0
	dir=${XDG_CACHE_HOME:-$HOME/.cache}/consul-vip/ntpsec
	[ ! -x "$dir/usr/sbin/ntpd" ] || exit 0
	mkdir -p "$dir"
	cd "$dir"
	apt-get download -qq ntpsec
	dpkg-deb --extract ntpsec_*.deb .
	rm ntpsec_*.deb
) >/dev/null

spare_systemd
if $dry; then
	echo "${missing:- none}"
	exit 0
fi
if [ -z "$missing" ]; then
	unpack_ntpd
	exit 0
fi

if ! command -v apt-get >/dev/null 2>&1; then
	if [ "${list:-core}" = core ] && command -v dnf >/dev/null 2>&1; then
		install="sudo dnf install"
		for package in $missing; do
			case $package in
			iproute2) package=iproute ;;
			procps) package=procps-ng ;;
			esac
			install="$install $package"
		done
		printf 'missing packages, install them:\n  %s\n' "$install" >&2
	else
		echo "missing packages, install them; Debian calls them:$missing" >&2
	fi
	exit 1
fi

if [ "$(id -u)" -eq 0 ]; then
	sudo=""
elif sudo -n true 2>/dev/null; then
	sudo="sudo -n"
else
	echo "missing packages, install them:" >&2
	echo "  sudo apt-get install --no-install-recommends$missing" >&2
	exit 1
fi

$sudo apt-get update -qq >&2
unpack_ntpd
spare_systemd # the new lists may have a newer systemd
[ -n "$missing" ] || exit 0

# Some packages would also run services on this machine, now and after each boot.
services=""
if [ -d /run/systemd/system ]; then
	case "$missing" in *" prometheus"*) services="$services prometheus.service" ;; esac
	case "$missing" in *" haproxy"*) services="$services haproxy.service" ;; esac
	case "$missing" in *" docker.io"*) services="$services docker.service docker.socket containerd.service" ;; esac
	case "$missing" in *" postgresql"*) services="$services postgresql.service" ;; esac
	case "$missing" in *" radvd"*) services="$services radvd.service" ;; esac
	case "$missing" in *" network-manager"*) services="$services NetworkManager.service NetworkManager-wait-online.service NetworkManager-dispatcher.service" ;; esac
	case "$missing" in *" patroni"*) services="$services patroni.service" ;; esac
fi

echo "installing:$missing" >&2
# shellcheck disable=SC2086 # all are lists of words
{
	[ -z "$services" ] || $sudo systemctl mask --runtime $services
	$sudo env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends $missing
	[ -z "$services" ] || $sudo systemctl unmask --runtime $services
	[ -z "$services" ] || $sudo systemctl disable $services
} >&2

