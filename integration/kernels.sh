#!/bin/sh
# Runs the tests of the packages that speak with the kernel, and kernels-restart.sh, on the kernels of
# Debian releases, each in an emulated machine without a network, and prints what fails. Debian 11 has
# Linux 5.10, which keeps an address's metric but not its protocol, 12 has 6.1 and 13 has 6.12.
#   [PACKAGES=netif] sh integration/kernels.sh [RELEASE...]
# The kernels stay in the user's cache. It exits with 1 if a test fails, or does not run to its end.
set -eu

packages=${PACKAGES-netif announcer}
modules="af_packet veth macvlan bridge 8021q bonding dummy vrf nfnetlink xfrm_user"
needed="stp llc garp mrp tls xfrm_algo" # by these
cache=${XDG_CACHE_HOME:-$HOME/.cache}/consul-vip/kernels

[ $# -gt 0 ] || set -- bullseye bookworm trixie
sh integration/deps.sh kernels
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# download SOURCE...: downloads the newest kernel of these sources of apt into $apt, and sets package.
download() {
	printf 'deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] %s main\n' "$@" >"$apt/sources"
	options="-qq -o Dir::Etc::SourceList=$apt/sources -o Dir::Etc::SourceParts=- -o Dir::State::Lists=$apt/lists -o Dir::Cache=$apt/cache -o APT::Sandbox::User="
	# shellcheck disable=SC2086 # a list of options
	apt-get $options update &&
		package=$(apt-cache $options depends linux-image-amd64 | sed -n 's/.*Depends: \(linux-image-[^ ]*\)$/\1/p' | head -n 1) &&
		[ -n "$package" ] &&
		(cd "$apt" && apt-get $options download "$package")
}

# fetch RELEASE: unpacks the release's newest kernel into the cache. Debian moves old releases to another archive.
fetch() {
	apt=$work/apt-$1
	mkdir -p "$apt/lists/partial" "$apt/cache/archives/partial" "$cache"
	download "http://deb.debian.org/debian $1" "http://deb.debian.org/debian-security $1-security" ||
		download "http://archive.debian.org/debian $1"
	dpkg-deb -x "$apt/$package"_*.deb "$apt/root"
	mv "$apt/root" "$cache/$1"
}

# pack RELEASE VERSION: writes the file system that the kernel starts with. It has busybox, the
# modules, the programs and the tests.
pack() {
	root=$work/$1
	mkdir -p "$root/bin" "$root/proc" "$root/sys" "$root/dev" "$root/tmp" "$root/run/netns" "$root/lib/modules/$2"
	cp "$(command -v busybox)" "$root/bin"
	cp "$consul" "$root/bin/consul"
	cp "$work/consul-vip" integration/kernels-restart.sh "$root/bin"
	for name in $modules $needed; do
		find "$cache/$1" -name "$name.ko*" -exec cp {} "$root/lib/modules/$2" \;
	done
	find "$root" -name '*.ko.xz' -exec unxz {} +
	depmod -b "$root" "$2" 2>/dev/null # it misses the lists of the modules that are left out
	for package in $packages; do
		mkdir -p "$root/src/$package"
		cp "$work/$package.test" "$root/src/$package"
		[ ! -d "$package/testdata" ] || cp -r "$package/testdata" "$root/src/$package"
	done
	cat >"$root/init" <<-EOF
		#!/bin/busybox sh
		/bin/busybox --install /bin
		mount -t proc proc /proc && mount -t sysfs sys /sys && mount -t devtmpfs dev /dev
		for name in $modules; do modprobe \$name 2>/dev/null; done
		ip link set lo up
		echo # after what the firmware has written
		for package in $packages; do
			cd /src/\$package
			./\$package.test -test.v -test.timeout 20m >/tmp/log 2>&1
			echo "exit \$? of \$package"
			grep -E '^ *--- SKIP' /tmp/log
			grep -E -B 40 '^--- FAIL|^panic: ' /tmp/log
		done
		sh /bin/kernels-restart.sh >/tmp/log 2>&1
		echo "exit \$? of restart"
		cat /tmp/log
		poweroff -f
	EOF
	chmod +x "$root/init"
	(cd "$root" && find . | busybox cpio -o -H newc 2>/dev/null | gzip -1) >"$work/$1.img"
}

for package in $packages; do
	CGO_ENABLED=0 go test -c -o "$work/$package.test" "./$package"
done
CGO_ENABLED=0 go build -ldflags '-s -w' -o "$work/consul-vip" ./cmd/consul-vip
consul=$(go run ./integration/provision consul)
failed=0
for release in "$@"; do
	[ -d "$cache/$release" ] || fetch "$release"
	version=$(basename "$cache/$release"/boot/vmlinuz-* | sed 's/vmlinuz-//')
	echo "== Debian $release, Linux $version: $packages"
	pack "$release" "$version"
	# With a thread for each processor, QEMU 7.2 can keep a breakpoint that the kernel has set while patching itself.
	timeout 1800 qemu-system-x86_64 -accel tcg,thread=single -M q35 -cpu max -smp 2 -m 1G -nographic -nic none -no-reboot \
		-kernel "$cache/$release/boot/vmlinuz-$version" -initrd "$work/$release.img" \
		-append 'console=ttyS0 quiet panic=-1' </dev/null | tr -d '\r' >"$work/$release.log" || true
	sed -n '/^exit /,$p' "$work/$release.log"
	# If the machine ended before its first result, only its console says why. The firmware's codes would clear the terminal.
	grep -q '^exit ' "$work/$release.log" || cat -v "$work/$release.log"
	for package in $packages restart; do
		grep -q "^exit 0 of $package\$" "$work/$release.log" || failed=1
	done
done
[ $failed = 0 ] || echo 'a test has failed, or did not run' >&2
exit $failed
