# consul-vip as an image that holds the static binary and nothing else:
#
#   make build
#   docker build -t registry.example.com/consul-vip:$(cat VERSION) .
#
# `make release` builds an image for several processors, and needs no Docker for it.
#
# It has no CA certificates, no users and no time zones. For a Consul with TLS, set
# CONSUL_CACERT. The log is in UTC. It needs the host's network and the
# capabilities NET_ADMIN and NET_RAW, and runs as root, because Docker gives added
# capabilities to nobody else; examples/compose.yml and `consul-vip deploy -image` give
# it just these.

FROM scratch
COPY bin/consul-vip /consul-vip
ENTRYPOINT ["/consul-vip"]
