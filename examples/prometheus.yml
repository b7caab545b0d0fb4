# Prometheus for consul-vip. It finds every agent in Consul's catalog: an agent whose
# http block has an address that other hosts can reach, such as ":9555", registers it there
# with the tag "metrics".
#
# Debian's Prometheus lacks Consul discovery, and refuses this file. Give it the targets of
# docs/guides/monitoring.md#fixed-targets instead.
#
# Put alerts.yml beside this file. grafana.json is a dashboard for these metrics.

global:
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: consul-vip
    # The alerts are made for this interval. With a longer one, raise their "for" as well.
    scrape_interval: 15s

    consul_sd_configs:
      # The Consul agent of this host. Where Consul has ACLs, add a token that may read
      # nodes and the service.
      - server: localhost:8500
        services: [consul-vip]
        tags: [metrics]
        # An agent that was restarted is found again after this time at the latest.
        refresh_interval: 10s

    relabel_configs:
      # Name an agent as "consul-vip status" does.
      - source_labels: [__meta_consul_node]
        target_label: instance
      # The hosts with the same prefix in one datacenter are one cluster, for example
      # "dc1/consul-vip". Another cluster may have the same addresses.
      - source_labels: [__meta_consul_dc, __meta_consul_service_metadata_prefix]
        separator: /
        target_label: cluster
