# Runs consul-vip on every client of the cluster, in a container. Build the image by `make release`
# or from the Dockerfile, and push it to your own registry.
#
#   echo 'image = "registry.example.com/consul-vip:0.6.0"' > vip.vars.hcl
#   echo 'vips = ["10.77.0.100"]' >> vip.vars.hcl
#   nomad job run -var-file=vip.vars.hcl consul-vip.nomad.hcl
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
# Each client needs a Consul agent; consul-vip expects it at 127.0.0.1:8500. Checks, hooks,
# a token and TLS go into the variables config and env: see docs/guides/nomad.md.

variable "image" {
  type        = string
  description = "The consul-vip image with its tag."
}

variable "vips" {
  type        = list(string)
  description = "The floating addresses. A prefix length may follow, /32 is the default. Without vips, pool and config, 10.77.0.100."
  default     = []

  # Nomad refuses a typing error, which would end every agent. A value with "{" is a template.
  validation {
    error_message = "Each entry of vips must be one host address, such as 10.77.0.100, 10.77.0.100/24 or fd77::100."
    condition = !contains([for v in [for v in var.vips : trimspace(v) if v == replace(v, "{", "")] : (
      can(cidrhost(regex_replace(v, "^([^/]*)(/255(\\.(0|128|192|224|24[08]|25[245])){3})?$", "$1/32"), 0)) &&
      v == regex_replace(v, "^(0|127|22[4-9]|23\\d)\\.|/[0-7]$|(^|[./])0\\d+([./]|$)|\\.(0|255)/24$", "")
    )], false)
  }

  validation {
    error_message = "An address stands twice in vips."
    condition     = length(keys({ for v in var.vips : regex_replace(trimspace(v), "/[0-9.]+$", "") => v... })) == length(var.vips)
  }
}

variable "pool" {
  type        = list(string)
  description = "The addresses, ranges and CIDR blocks that services may ask for by a tag."
  default     = []

  validation {
    error_message = "Each entry of pool must be an address, a rising range such as 10.77.0.110-10.77.0.150, or a block such as 10.77.0.128/28."
    condition = !contains([for v in [for v in var.pool : trimspace(v) if v == replace(v, "{", "")] : try(
      cidrhost(v, 0) == cidrhost(regex_replace(v, "/.*", v == replace(v, ":", "") ? "/32" : "/128"), 0),
      can([for end in split("-", v) : cidrhost("${trimspace(end)}/32", 0)]) && length(split("-", v)) <= 2 &&
      try(format("%03d%03d%03d%03d", split(".", trimspace(split("-", v)[0]))...) <= format("%03d%03d%03d%03d", split(".", trimspace(split("-", v)[1]))...), true),
    )], false)
  }
}

variable "on_outage" {
  type        = string
  description = "While Consul is down: release, keep or failover. Use failover if the clients are also Consul's servers."
  default     = "release"

  validation {
    error_message = "The value of on_outage must be release, keep or failover."
    condition     = contains(["release", "keep", "failover"], var.on_outage) || var.on_outage != replace(var.on_outage, "{", "")
  }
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

variable "config" {
  type        = string
  description = "Your own configuration of consul-vip, in HCL. The agent reads it unchanged, beside vips and pool."
  default     = ""
}

variable "env" {
  type        = map(string)
  description = "The agent's environment, for example the addresses, tokens and certificates for Consul and Nomad."
  default     = {}
}

locals {
  vips = length(var.vips) + length(var.pool) > 0 || var.config != "" ? var.vips : ["10.77.0.100"]

  # The number of addresses, which decides the agent's memory and its time to stop.
  addresses = length(var.vips) + length(split("vip \"", var.config)) - 1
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
      driver = "docker"

      # Nomad has one signal for an update, a restart and a stop. The agent asks Nomad which it is,
      # and leaves its addresses bound if another task follows. With Nomad's ACLs, the task's
      # identity needs a policy with read-job.
      kill_signal = "SIGINT"
      env         = merge({ ASK_NOMAD_KILL_SIGNAL = "SIGINT" }, var.env)
      identity { file = true }

      # The agent transfers its addresses and exits within 4 seconds, and needs longer for hundreds,
      # or for the hooks of config. Above 30s, raise max_kill_timeout of the clients.
      kill_timeout = "${(var.config == "" ? 10 : 30) + floor(local.addresses / 100)}s"

      # The agent needs no delay, but Nomad 2.0.1 and later warn of a service without one.
      shutdown_delay = "1ms"

      config {
        image = var.image
        args  = ["agent", "-config=${NOMAD_TASK_DIR}/consul-vip.hcl", "-config=${NOMAD_TASK_DIR}/config.hcl"]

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
          %{if var.config == ""~}
          log_level = "${var.log_level}"
          log_json  = true

          # For a start without Consul.
          data_dir = "{{ env "NOMAD_ALLOC_DIR" }}/data"

          consul {
            prefix = "${var.prefix}"
          }
          %{endif~}

          http {
            address = env("NOMAD_ADDR_http")
          }

          %{for vip in local.vips~}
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

      # No text contains its own hash, so Nomad finds nothing to replace in config.
      template {
        destination    = "local/config.hcl"
        change_mode    = "noop"
        left_delimiter = sha256(var.config)
        data           = var.config == "" ? "# The job has no config.\n" : var.config
      }

      # A key may stand in one file only. So with config, the job's settings are environment variables.
      template {
        destination = "local/defaults.env"
        change_mode = "noop"
        env         = true

        data = <<-EOT
          # The defaults of the keys that config leaves out.
          %{if var.config != ""~}
          CONSUL_VIP_LOG_LEVEL='${var.log_level}'
          CONSUL_VIP_LOG_JSON=true
          CONSUL_VIP_DATA_DIR='{{ env "NOMAD_ALLOC_DIR" }}/data'
          CONSUL_VIP_CONSUL_PREFIX='${var.prefix}'
          CONSUL_VIP_VIP_PRIORITY='{{ env "meta.vip_priority" }}'
          CONSUL_VIP_VIP_ON_OUTAGE='${var.on_outage}'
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

      # The memory is in MB. It allows for 200 addresses from a pool, and for the programs of checks and hooks.
      resources {
        cpu    = 100
        memory = 40 + ceil(0.08 * local.addresses) + (length(var.pool) > 0 ? 20 : 0) + (var.config == "" ? 0 : 88)
      }
    }
  }
}
