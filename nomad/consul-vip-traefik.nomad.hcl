# Runs Traefik and consul-vip on every client of the cluster. A floating address is only where
# Traefik is healthy:
#
#   echo 'vips = ["10.77.0.100"]' > vip.vars.hcl
#   nomad job run -var-file=vip.vars.hcl consul-vip-traefik.nomad.hcl
#
# The two are groups of their own: an update or a restart of one does not touch the other. If
# Traefik has a job already, leave the group "traefik" out, and copy the service and
# "shutdown_delay" into its task.
#
# consul-vip asks the Consul agent of its host for the health of the service, not Traefik
# itself. So it learns from Nomad that Traefik is about to end: Nomad takes the service out of
# Consul, the address moves to a host where Traefik is healthy, and Nomad ends Traefik after
# "shutdown_delay". Nomad also takes the service out as soon as Traefik has exited by itself. If
# Traefik is not in Consul, check it by http = "http://127.0.0.1:8082/ping".
#
# Traefik listens on all addresses of the host, also on one that comes later, so
# net.ipv4.ip_nonlocal_bind stays 0.
#
# Each client needs both binaries and a Consul agent, at 127.0.0.1:8500. Its Nomad must run as
# root and enable the driver:
#
#   plugin "raw_exec" {
#     config { enabled = true }
#   }
#
# With Docker, the task "consul-vip" has the config of consul-vip.nomad.hcl, and Traefik this
# one:
#
#   image        = "traefik:v3"
#   args         = var.traefik_args
#   network_mode = "host"
#
# For a Consul with ACLs, add to the task "consul-vip" what consul-vip-identity.nomad.hcl has,
# and to its policy: service "traefik" { policy = "read" }

variable "vips" {
  type        = list(string)
  description = "The floating addresses. A prefix length may follow, /32 is the default. Without any, and without a pool, 10.77.0.100."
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

variable "when_none_fit" {
  type        = string
  description = "If Traefik is healthy nowhere: keep the address where it is, or release it."
  default     = "keep"

  validation {
    error_message = "The value of when_none_fit must be keep or release."
    condition     = contains(["keep", "release"], var.when_none_fit) || var.when_none_fit != replace(var.when_none_fit, "{", "")
  }
}

variable "traefik" {
  type        = string
  description = "Where Traefik is installed on the clients."
  default     = "/usr/local/bin/traefik"
}

variable "traefik_args" {
  type        = list(string)
  description = "The arguments of Traefik. It listens on all addresses of the host, port 80, and answers /ping on port 8082."
  default = [
    "--entryPoints.web.address=:80",
    "--entryPoints.ping.address=:8082",
    "--ping.entryPoint=ping",
    "--providers.consulCatalog.exposedByDefault=false", # routes are tags of services in Consul
  ]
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
  # One allocation of each group on each client. To run them on some clients only, add a constraint.
  type = "system"

  constraint {
    attribute = "${attr.kernel.name}"
    value     = "linux"
  }

  # One host after the other, so that another host can always take over. Nomad before 1.11
  # ignores the health of a system job and waits for "stagger" instead: long enough for
  # Traefik to end, start and be healthy.
  update {
    max_parallel     = 1
    min_healthy_time = "5s"
    stagger          = "30s"
    auto_revert      = true

    # With a deadline, Nomad 1.11 and later would revert a good update while a client is disconnected.
    progress_deadline = "0s"
  }

  group "traefik" {
    # As for the agent below, also before Nomad 1.8.
    disconnect { lost_after = "1h" }

    # "delay" starts Traefik again without a limit; "fail" would end the allocation for good.
    restart {
      mode     = "delay"
      delay    = "1s"
      attempts = 30
      interval = "1m"
    }

    network {
      port "http" {
        static = 80
      }
      port "ping" {
        static = 8082
      }
    }

    task "traefik" {
      driver = "raw_exec"

      # Nomad takes the service out of Consul, waits, and then ends Traefik. consul-vip notices
      # within two seconds, and a planned move takes milliseconds. The delay and the service
      # must both be the task's. Nomad does not wait when it restarts the task.
      shutdown_delay = "5s"

      # Traefik finishes open requests within 10 seconds.
      kill_timeout = "15s"

      config {
        command = var.traefik
        args    = var.traefik_args
      }

      service {
        name = "traefik"
        port = "http"

        check {
          name     = "ping"
          type     = "http"
          port     = "ping"
          path     = "/ping"
          interval = "2s"
          timeout  = "1s"
        }
      }

      resources {
        cpu    = 200
        memory = 128
      }
    }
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

      # The agent transfers its addresses and exits within 4 seconds, and needs longer for hundreds.
      # Above 2000 addresses, raise max_kill_timeout of the clients, which is 30s by default.
      kill_timeout = "${10 + floor(length(var.vips) / 100)}s"

      # The agent needs no delay, but Nomad 2.0.1 and later warn of a service without one.
      shutdown_delay = "1ms"

      config {
        command = var.binary
        args    = ["agent", "-config=${NOMAD_TASK_DIR}/consul-vip.hcl"]
      }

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
            prefix = "${var.prefix}"
          }

          http {
            address = env("NOMAD_ADDR_http")
          }

          # As this host's Consul agent says, on which Nomad registers Traefik.
          check "traefik" {
            service = "traefik"
          }

          %{for vip in length(var.vips) + length(var.pool) > 0 ? var.vips : ["10.77.0.100"]~}
          vip "${vip}" {
            # To prefer a client, set vip_priority = "10" in its metadata.
            priority      = {{ or (env "meta.vip_priority") "100" }}
            on_outage     = "${var.on_outage}"
            require       = ["traefik"]
            when_none_fit = "${var.when_none_fit}"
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
