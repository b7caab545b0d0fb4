# Runs consul-vip on every client of the cluster, in a container. Build the image by `make release`
# or from the Dockerfile, and push it to your own registry.
#
#   nomad job run -var image=registry.example.com/consul-vip:0.5.0 \
#     -var 'vips=["10.77.0.100"]' consul-vip.nomad.hcl
#
# The Docker plugin of each client must allow the last two of these capabilities. The others are
# Nomad's default: every container of the client loses those that are not in the list.
#
#   plugin "docker" {
#     config {
#       allow_caps = [
#         "audit_write", "chown", "dac_override", "fowner", "fsetid", "kill", "mknod", "net_bind_service",
#         "setfcap", "setgid", "setpcap", "setuid", "sys_chroot", "net_admin", "net_raw",
#       ]
#     }
#   }
#
# Each client needs a Consul agent; consul-vip expects it at 127.0.0.1:8500. For a Consul
# with ACLs see consul-vip-identity.nomad.hcl.

variable "image" {
  type        = string
  description = "The consul-vip image with its tag."
}

variable "vips" {
  type        = list(string)
  description = "The floating addresses. A prefix length may follow, /32 is the default. Without any, and without a pool, 10.77.0.100."
  default     = []
}

variable "pool" {
  type        = list(string)
  description = "The addresses, ranges and CIDR blocks that services may ask for by a tag."
  default     = []
}

variable "on_outage" {
  type        = string
  description = "While Consul is down: release, keep or failover. Use failover if the clients are also Consul's servers."
  default     = "release"
}

variable "prefix" {
  type        = string
  description = "The folder in Consul's KV store, as in the ACL policy."
  default     = "consul-vip"
}

variable "log_level" {
  type        = string
  description = "trace, debug, info, warn or error."
  default     = "info"
}

job "consul-vip" {
  # One agent on each client. To run it on some clients only, add a constraint.
  type = "system"

  constraint {
    attribute = "${attr.kernel.name}"
    value     = "linux"
  }

  # One host after the other, so that another host can always take over. A new agent
  # can take over within two seconds. Nomad before 1.11 ignores the health of a system
  # job and waits for "stagger" instead.
  update {
    max_parallel     = 1
    min_healthy_time = "5s"
    stagger          = "15s"
    auto_revert      = true
  }

  group "consul-vip" {
    # Do not replace the agent when its client has missed heartbeats: that can happen to all clients
    # at once. Before Nomad 1.8, replace the line with: max_client_disconnect = "1h"
    disconnect { lost_after = "1h" }

    # A port of the host for metrics, health and the status page. Consul's catalog tells
    # Prometheus where it is.
    network {
      port "http" {}
    }

    # The agent exits on purpose when it loses a lock (exit code 4) or another machine
    # claims an address (5). After the restart it contends again. "delay" restarts it
    # without a limit; "fail" would end the allocation for good.
    restart {
      mode     = "delay"
      delay    = "1s"
      attempts = 30
      interval = "1m"
    }

    task "consul-vip" {
      driver = "docker"

      # The agent transfers its addresses and exits within 4 seconds, and needs longer for hundreds.
      # Above 2000 addresses, raise max_kill_timeout of the clients, which is 30s by default.
      kill_timeout = "${10 + floor(length(var.vips) / 100)}s"

      # The agent needs no delay, but Nomad 2.0.1 and later warn of a service without one.
      shutdown_delay = "1ms"

      config {
        image = var.image
        args  = ["agent", "-config=${NOMAD_TASK_DIR}/consul-vip.hcl"]

        # The addresses move between the networks of the hosts.
        network_mode = "host"

        # Docker gives added capabilities to root only. So the container runs as root,
        # with no capabilities except these two.
        cap_drop = ["all"]
        cap_add  = ["net_admin", "net_raw"]
      }

      # "data" is a configuration of consul-vip with two template languages in it. Nomad
      # replaces ${var.NAME} when the job is submitted, and {{ ... }} on the client.
      # {{ env "NAME" }} reads the client's attributes ("attr.unique.hostname"), its
      # metadata ("meta.rack") and the environment of the task ("NOMAD_DC"). consul-vip's
      # own env("NOMAD_DC") also reads the environment of the task.
      template {
        destination   = "local/consul-vip.hcl"
        change_mode   = "signal"
        change_signal = "SIGHUP" # consul-vip reads its configuration again

        data = <<-EOT
          log_level = "${var.log_level}"
          log_json  = true

          # For a start without Consul. The directory outlives the task, but not the allocation.
          data_dir = "{{ env "NOMAD_ALLOC_DIR" }}/data"

          consul {
            prefix = "${var.prefix}"
          }

          http {
            address = env("NOMAD_ADDR_http")
          }

          %{for vip in length(var.vips) + length(var.pool) > 0 ? var.vips : ["10.77.0.100"]~}
          vip "${vip}" {
            # To prefer a client, set vip_priority = "10" in its metadata.
            priority  = {{ or (env "meta.vip_priority") "100" }}
            on_outage = "${var.on_outage}"
          }
          %{endfor~}
          %{if length(var.pool) > 0~}
          pool "default" {
            addresses = ${jsonencode(var.pool)}
            priority  = {{ or (env "meta.vip_priority") "100" }}
            on_outage = "${var.on_outage}"
          }
          %{endif~}
        EOT
      }

      # An update stops at an agent that cannot use Consul, for example because its token is
      # wrong. Nomad runs the check itself, so it needs no Consul. Do not add "check_restart":
      # the check also fails during an outage of Consul, when a restart would drop the addresses.
      # Keep the service in the task. In the group, it fails the allocation when the client starts
      # while no Nomad server answers.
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
        memory = 40 + ceil(0.08 * length(var.vips)) + (length(var.pool) > 0 ? 20 : 0) # in MB, with 200 addresses from the pool
      }
    }
  }
}
