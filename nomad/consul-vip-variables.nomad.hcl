# Runs consul-vip with its addresses and its Consul token in a Nomad variable, so that an
# operator can change them without the job file:
#
#   nomad var put nomad/jobs/consul-vip vips=10.77.0.100,10.77.0.101 consul_token=...
#   nomad job run consul-vip-variables.nomad.hcl
#   nomad var put -force nomad/jobs/consul-vip vips=10.77.0.100 consul_token=...
#
# pool=10.77.0.110-10.77.0.150, beside vips or instead, lets services ask for addresses.
#
# The tasks wait until the variable exists. All tasks of the job can read it; anybody else
# needs a permission. The token needs the rules of acl-policy.hcl, which is among
# consul-vip's examples. If Consul has no ACLs, leave the token out.
#
# Add this to the configuration of each client. Otherwise Nomad 1.9.7 and later end all agents for
# good when Nomad's servers have been down for five minutes.
#
#   client {
#     template {
#       nomad_retry { attempts = 0 }
#     }
#   }
#
# This job uses the driver raw_exec. With Docker the blocks "template" are the same.

variable "on_outage" {
  type        = string
  description = "While Consul is down: release, keep or failover. Use failover if the clients are also Consul's servers."
  default     = "release"

  validation {
    error_message = "The value of on_outage must be release, keep or failover."
    condition     = contains(["release", "keep", "failover"], var.on_outage) || var.on_outage != replace(var.on_outage, "{", "")
  }
}

variable "binary" {
  type        = string
  description = "Where consul-vip is installed on the clients. The packages install it at /usr/bin."
  default     = "/usr/bin/consul-vip"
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

  validation {
    error_message = "The value of log_level must be trace, debug, info, warn or error."
    condition     = contains(["trace", "debug", "info", "warn", "error"], var.log_level) || var.log_level != replace(var.log_level, "{", "")
  }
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

    # With a deadline, Nomad 1.11 and later would revert a good update while a client is disconnected.
    progress_deadline = "0s"
  }

  group "consul-vip" {
    # Do not replace the agent when its client has missed heartbeats: that can happen to all clients
    # at once. Before Nomad 1.8, replace the line with: max_client_disconnect = "1h"
    disconnect { lost_after = "1h" }

    # The next allocation gets the agent's saved state, for an update while Consul is down.
    ephemeral_disk { sticky = true }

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
      driver = "raw_exec"

      # Nomad has one signal for an update, a restart and a stop. The agent asks Nomad which it is,
      # and leaves its addresses bound if another task follows. With Nomad's ACLs, the task's
      # identity needs a policy with read-job.
      kill_signal = "SIGINT"
      env         = { ASK_NOMAD_KILL_SIGNAL = "SIGINT" }
      identity { file = true }

      # The agent transfers its addresses and exits within 4 seconds. Add a second for each 100
      # addresses. Above 30s, raise max_kill_timeout of the clients too.
      kill_timeout = "10s"

      # The agent needs no delay, but Nomad 2.0.1 and later warn of a service without one.
      shutdown_delay = "1ms"

      config {
        command = var.binary
        args    = ["agent", "-config=${NOMAD_TASK_DIR}/consul-vip.hcl"]
      }

      # When the variable changes, every agent applies it within "splay", 5 s by
      # default. Unchanged addresses do not move.
      template {
        destination   = "local/consul-vip.hcl"
        change_mode   = "signal"
        change_signal = "SIGHUP" # consul-vip reads its configuration again

        data = <<-EOT
          log_level = "${var.log_level}"
          log_json  = true

          # For a start without Consul.
          data_dir = "{{ env "NOMAD_ALLOC_DIR" }}/data"

          consul {
            prefix     = "${var.prefix}"
            token_file = "{{ env "NOMAD_SECRETS_DIR" }}/consul_token"
          }

          http {
            address = env("NOMAD_ADDR_http")
          }

          {{ with nomadVar (printf "nomad/jobs/%s" (env "NOMAD_JOB_NAME")) -}}
          {{ with .vips.Value }}{{ range . | split "," -}}
          vip "{{ . }}" {
            # To prefer a client, set vip_priority = "10" in its metadata.
            priority  = {{ or (env "meta.vip_priority") "100" }}
            on_outage = "${var.on_outage}"
          }
          {{ end }}{{ end -}}
          {{ with .pool.Value -}}
          pool "default" {
            addresses = [{{ range . | split "," }}"{{ . }}", {{ end }}]
            priority  = {{ or (env "meta.vip_priority") "100" }}
            on_outage = "${var.on_outage}"
          }
          {{ end -}}
          {{ end -}}
        EOT
      }

      template {
        destination = "secrets/consul_token"
        change_mode = "noop" # consul-vip reads the file for every request
        perms       = "600"

        data = <<-EOT
          {{ with nomadVar (printf "nomad/jobs/%s" (env "NOMAD_JOB_NAME")) -}}
          {{ .consul_token }}
          {{- end }}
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
        memory = 50 # in MB, for 100 addresses; for more of them 40 and 0.08 for each
      }
    }
  }
}
