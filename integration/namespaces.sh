#!/bin/sh
# Exits with 1, and says what to do, if this machine cannot make the lab's network namespaces. It tries
# the two ways of lab.Enter, but needs no compiler, so that nobody waits for a build in vain.
# The arguments are the targets that make was asked for.
set -eu

refuse() {
	printf '%s\n' "$@" >&2
	exit 1
}

[ "$(uname -s)" = Linux ] || refuse 'The demo and the tests need Linux. Run them in a virtual machine, for example with Debian.'

command -v unshare >/dev/null || exit 0 # the lab will find out
if unshare --net true 2>/dev/null || unshare --map-root-user --net --mount unshare --net true 2>/dev/null; then
	exit 0
fi

# The PATH of sudo lacks go.
as_root="Run this as root:
  sudo env \"PATH=\$PATH\" make $*"

if [ "$(id -u)" -eq 0 ]; then
	cure='If this is a container, start it with --privileged.'
elif [ "$(cat /proc/sys/kernel/apparmor_restrict_unprivileged_userns 2>/dev/null)" = 1 ]; then
	cure="AppArmor restricts user namespaces. $as_root
Or lift the restriction for all users until the next boot:
  sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0"
else
	cure="$as_root
Or allow unprivileged user namespaces. A container needs --privileged."
fi
refuse 'The lab cannot make network namespaces here.' "$cure" '"make check" runs the tests that need none.'
