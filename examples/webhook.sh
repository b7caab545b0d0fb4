#!/bin/sh
# A hook for consul-vip: posts the event as JSON to the URL in WEBHOOK_URL. It needs curl and jq.
#
#   {"text":"h2: acquired 10.77.0.100","event":"acquired","node":"h2","addresses":["10.77.0.100"],
#    "previous_node":"h1","reason":"..."}
#
# It tries once, for WEBHOOK_TIMEOUT seconds (4), which must be less than the hook's timeout.
# If that fails, the agent logs the error, and the address is not affected.
set -eu
export LC_ALL=C

# The URL becomes a line of curl's configuration, so it must not be able to end that line.
case ${WEBHOOK_URL-} in
*[[:space:]\"\\]*) valid=false ;;
http://?* | https://?*) valid=true ;;
*) valid=false ;;
esac
if ! $valid; then
	echo 'WEBHOOK_URL must be an http or https URL without blanks, quotes or backslashes' >&2
	exit 1
fi

# jq reads the variables itself and quotes them, so no value can change the JSON or run a command.
# A reason may quote another program. It stays out of "text", which a chat reads as markup.
body=$(jq -cn '
	((env.CONSUL_VIP_HOOK_ADDRESSES // "") + (env.CONSUL_VIP_HOOK_ADDRESS // "")) as $addresses | {
		text: "\(env.CONSUL_VIP_HOOK_NODE): \(env.CONSUL_VIP_HOOK_EVENT) \($addresses)",
		event: env.CONSUL_VIP_HOOK_EVENT,
		node: env.CONSUL_VIP_HOOK_NODE,
		addresses: ($addresses | split(" ")),
		previous_node: (env.CONSUL_VIP_HOOK_PREVIOUS_NODE // ""),
		reason: (env.CONSUL_VIP_HOOK_REASON // "")
	}')

# The URL is often a secret, and any user can read a process's arguments, so curl gets it on its
# standard input.
printf 'url = "%s"\n' "$WEBHOOK_URL" |
	curl -q --config - --globoff --fail --silent --show-error --max-time "${WEBHOOK_TIMEOUT:-4}" \
		--header 'Content-Type: application/json' --data-raw "$body" --output /dev/null
