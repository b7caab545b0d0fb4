# Written by "consul-vip job". It runs the agent on each client, with the configuration at the end.
job "consul-vip" {
  type = "system"

  # On a full client, only a job of priority 100 evicts the agent. The agent evicts jobs of up to 80.
  priority = 90

  constraint {
    attribute = "${attr.kernel.name}"
    value     = "linux"
  }

  # Nomad before 1.11 ignores the health of a system job, and waits for "stagger" instead.
  update {
    max_parallel      = 1
    min_healthy_time  = "5s"
    stagger           = "15s"
    auto_revert       = true
    progress_deadline = "0s" # or a disconnected client gets a good update reverted
  }

  group "consul-vip" {
    # Keep the agent when its client misses heartbeats, which can happen to all clients at once.
    # From Nomad 1.10 on, print the job again, or replace the line with: disconnect { lost_after = "1h" }
    max_client_disconnect = "1h"

    # The next allocation gets the agent's saved state, for an update while Consul is down.
    ephemeral_disk { sticky = true }

    # For metrics and health, without authentication. HIDE_STATUS keeps the status page off this port.
    network {
      port "http" {}
    }

    # The agent exits on purpose when it loses a lock, so restart it without a limit.
    restart {
      mode     = "delay"
      delay    = "1s"
      attempts = 30
      interval = "1m"
    }

    task "consul-vip" {
      driver = "docker"

      config {
        image = "consul-vip:1"
        args  = ["agent", "-config=${NOMAD_TASK_DIR}/consul-vip.hcl"]

        # Docker gives added capabilities to root only, so the container runs as root.
        network_mode = "host"
        cap_drop     = ["all"]
        cap_add      = ["net_admin", "net_raw"]

        volumes = ["..:/allocation"] # for CLOSE_ALLOC_DIR
      }

      # The agent asks Nomad why it is stopped, and leaves its addresses bound if another task follows.
      # With Nomad's ACLs, the task's identity needs a policy with read-job.
      # If keepalived or another program still has the addresses on this client, the agent waits.
      # Nomad lets any local user write into an allocation, so the agent closes it, unless the group has other tasks.
      kill_signal = "SIGINT"
      env         = { ASK_NOMAD_KILL_SIGNAL = "SIGINT", WAIT_IF_BOUND = "true", CLOSE_ALLOC_DIR = "true", HIDE_STATUS = "true" }
      identity { file = true }

      # Allow a second for each 100 addresses. Above 30s, raise max_kill_timeout of the clients too.
      kill_timeout   = "30s"
      shutdown_delay = "1ms" # Nomad warns of a service without one

      # An update stops at an agent that is not ready. Do not add "check_restart", because the check
      # fails while Consul is down. In the group, the service would fail a start without Nomad's servers.
      service {
        name     = "consul-vip"
        provider = "nomad"
        port     = "http"

        check {
          name     = "ready"
          type     = "http"
          path     = "/readyz"
          interval = "5s"
          timeout  = "2s"
        }
      }

      resources {
        cpu    = 100
        memory = 128
      }

      template {
        destination = "local/consul-vip.hcl"
        change_mode = "noop"
        data        = "http { address = env(\"NOMAD_ADDR_http\") }"
      }

      # The agent's environment. A later line overrides an earlier one, and a key in a file overrides both.
      template {
        destination = "secrets/consul-vip.env"
        change_mode = "noop"
        perms       = "600"
        env         = true
        data        = <<EOT
CONSUL_VIP_LOG_JSON=true
CONSUL_VIP_DATA_DIR='{{ env "NOMAD_ALLOC_DIR" }}/data'
CONSUL_VIP_VIP_PRIORITY='{{ env "meta.vip_priority" }}'
CONSUL_HTTP_TOKEN="secret"
CONSUL_VIP_VIPS="10.77.0.100"
EOT
      }
    }
  }
}
