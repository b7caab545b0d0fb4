#!/bin/sh
# Runs go test with these arguments, and without a lab. Prints a line for each package that was not cached, and what
# skipped tests have lacked, which go test shows only with -v. After a failure it prints all but the passed tests.
set -eu
log=$(mktemp)
trap 'rm -f "$log"' EXIT

if ! INTEGRATION='' go test -v "$@" >"$log" 2>&1; then
	grep -vE '^ *(=== |--- PASS|PASS$)|\(cached\)$|\[no test files\]$' "$log"
	exit 1
fi
awk '/^ *--- SKIP/ && reason ~ /needs/ { skipped[reason]++ }
	/^ok/ && !/\(cached\)/ { print }
	/^ +[a-z0-9_]+\.go:[0-9]+: / { reason = $0; sub(/^ +[^ ]+/, "", reason) }
	END { for (reason in skipped) print "skipped " skipped[reason] ":" reason }' "$log"
