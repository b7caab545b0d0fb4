#!/bin/sh
# Usage: build.sh COMMIT [deb]
#
# Prints the path of the consul-vip binary of a commit of this repository, or of its Debian package
# for this machine. The first call builds it, which may download Go modules, and keeps it in the
# user's cache directory.
set -eu

commit=$1
suffix=${2:+.$2}
cache=${XDG_CACHE_HOME:-$HOME/.cache}/consul-vip
file=$cache/consul-vip-$commit$suffix

if [ ! -f "$file" ]; then
	mkdir -p "$cache"
	work=$(mktemp -d "$file.XXXXXX")
	trap 'rm -rf "$work"' EXIT
	# A clone, because the release program reads the commit's time.
	git clone --quiet --shared --no-checkout "$(dirname "$0")/../.." "$work/source"
	git -C "$work/source" checkout --quiet --detach "$commit"
	if [ -z "$suffix" ]; then
		CGO_ENABLED=0 go -C "$work/source" build -trimpath -buildvcs=false -ldflags "-s -w -X main.version=$commit" -o "$work/dist/" ./cmd/consul-vip
	else
		go -C "$work/source/internal/release" run . -only "$(go env GOARCH)" -out "$work/dist"
	fi
	mv "$work"/dist/*"$suffix" "$file" # atomic, so several callers may build at the same time
fi
echo "$file"
