# Runs consul-vip on one host: docker compose up --detach. Run it on every host of the cluster.
# No registry has the image. Build it with `make release`, and load it on each host:
# docker load -i dist/consul-vip-0.18.0-image.tar. That prints the image's name, which with an older
# Docker ends with the architecture.
services:
  consul-vip:
    image: consul-vip:0.18.0
    command: agent
    environment:
      # All settings have variables; see docs/reference/configuration.md. For a file instead, mount its
      # directory and set command: agent -config=/etc/consul-vip
      CONSUL_VIP_VIPS: 10.77.0.100
      # CONSUL_VIP_VIP_PRIORITY: 10
      # CONSUL_HTTP_TOKEN_FILE: /run/secrets/consul-token
      CONSUL_VIP_DATA_DIR: /var/lib/consul-vip
    # With on_outage = "keep" or "failover", the agent saves there what a start without Consul needs.
    volumes:
      - state:/var/lib/consul-vip
    # The addresses move between the networks of the hosts.
    network_mode: host
    # Docker gives added capabilities to root only. So the container runs as root, with no
    # capabilities except these two.
    cap_drop: [ALL]
    cap_add: [NET_ADMIN, NET_RAW]
    # The agent exits on purpose when it loses a lock.
    restart: always
    # It hands over its addresses and exits within 4 seconds.
    stop_grace_period: 10s
volumes:
  state: {}
