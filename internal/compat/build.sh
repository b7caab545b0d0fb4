#!/bin/sh
# Usage: build.sh COMMIT
#
# Prints the path of the consul-vip binary of a commit of this repository. The first call builds
# it, which may download Go modules, and keeps it in the user's cache directory.
set -eu

commit=$1
cache=${XDG_CACHE_HOME:-$HOME/.cache}/consul-vip
binary=$cache/consul-vip-$commit

if [ ! -x "$binary" ]; then
	mkdir -p "$cache"
	work=$(mktemp -d "$binary.XXXXXX")
	trap 'rm -rf "$work"' EXIT
	git -C "$(dirname "$0")/../.." archive -o "$work/source.tar" "$commit"
	tar -x -C "$work" -f "$work/source.tar"
	CGO_ENABLED=0 go -C "$work" build -trimpath -buildvcs=false -ldflags "-s -w -X main.version=$commit" -o binary ./cmd/consul-vip
	mv "$work/binary" "$binary" # atomic, so several callers may build at the same time
fi
echo "$binary"
