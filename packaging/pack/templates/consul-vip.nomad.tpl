# The job of nomad/consul-vip.nomad.hcl, which explains it. These variables let Nomad validate those of the pack.
variable "vips" {
  type    = list(string)
  default = [[ var "vips" . | toJson ]]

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
  type    = list(string)
  default = [[ var "pool" . | toJson ]]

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
  type    = string
  default = [[ var "on_outage" . | toJson ]]

  validation {
    error_message = "The value of on_outage must be release, keep or failover."
    condition     = contains(["release", "keep", "failover"], var.on_outage) || var.on_outage != replace(var.on_outage, "{", "")
  }
}

variable "log_level" {
  type    = string
  default = [[ var "log_level" . | toJson ]]

  validation {
    error_message = "The value of log_level must be trace, debug, info, warn or error."
    condition     = contains(["trace", "debug", "info", "warn", "error"], var.log_level) || var.log_level != replace(var.log_level, "{", "")
  }
}

locals {
  # Encoded, so that Nomad reads no expression in them.
  config = base64decode("[[ var "config" . | b64enc ]]")
  env    = jsondecode(base64decode("[[ var "env" . | toJson | b64enc ]]"))

  vips = length(var.vips) + length(var.pool) > 0 || local.config != "" ? var.vips : ["10.77.0.100"]

  addresses = length(var.vips) + length(split("vip \"", local.config)) - 1
}

job "[[ var "job_name" . ]]" {
  type = "system"
  [[- with var "datacenters" . ]]
  datacenters = [[ . | toJson ]]
  [[- end ]]
  [[- with var "node_pool" . ]]
  node_pool = "[[ . ]]"
  [[- end ]]

  constraint {
    attribute = "${attr.kernel.name}"
    value     = "linux"
  }

  update {
    max_parallel     = 1
    min_healthy_time = "5s"
    stagger          = "15s"
    auto_revert      = true

    progress_deadline = "0s"
  }

  group "consul-vip" {
    [[- if var "nomad_before_1_8" . ]]
    max_client_disconnect = "1h"
    [[- else ]]
    disconnect { lost_after = "1h" }
    [[- end ]]

    ephemeral_disk { sticky = true }

    network {
      port "http" {}
    }

    restart {
      mode     = "delay"
      delay    = "1s"
      attempts = 30
      interval = "1m"
    }

    task "consul-vip" {
      driver = "docker"

      kill_signal = "SIGINT"
      env         = merge({ ASK_NOMAD_KILL_SIGNAL = "SIGINT" }, local.env)
      identity { file = true }

      kill_timeout = "${(local.config == "" ? 10 : 30) + floor(local.addresses / 100)}s"

      shutdown_delay = "1ms"

      config {
        image = "[[ var "image" . ]]"
        args  = ["agent", "-config=${NOMAD_TASK_DIR}/consul-vip.hcl", "-config=${NOMAD_TASK_DIR}/config.hcl"]

        # The addresses move between the networks of the hosts.
        network_mode = "host"

        # Docker gives added capabilities to root only. So the container runs as root,
        # with no capabilities except these two.
        cap_drop = ["all"]
        cap_add  = ["net_admin", "net_raw"]
      }

      template {
        destination   = "local/consul-vip.hcl"
        change_mode   = "signal"
        change_signal = "SIGHUP"

        data = <<-EOT
          %{if local.config == ""~}
          log_level = "${var.log_level}"
          log_json  = true

          # For a start without Consul.
          data_dir = "{{ env "NOMAD_ALLOC_DIR" }}/data"

          consul {
            prefix = "[[ var "prefix" . ]]"
          }
          %{endif~}

          http {
            address = env("NOMAD_ADDR_http")
          }

          %{for vip in local.vips~}
          vip "${vip}" {
            [[- with var "interface" . ]]
            interface = "[[ . ]]"
            [[- end ]]
            # To prefer a client, set vip_priority = "10" in its metadata.
            priority  = {{ or (env "meta.vip_priority") "100" }}
            on_outage = "${var.on_outage}"
          }
          %{endfor~}
          %{if length(var.pool) > 0~}
          pool "default" {
            addresses = ${jsonencode(var.pool)}
            [[- with var "interface" . ]]
            interface = "[[ . ]]"
            [[- end ]]
            priority  = {{ or (env "meta.vip_priority") "100" }}
            on_outage = "${var.on_outage}"
          }
          %{endif~}
        EOT
      }

      template {
        destination    = "local/config.hcl"
        change_mode    = "noop"
        left_delimiter = sha256(local.config)
        data           = local.config == "" ? "# The job has no config.\n" : local.config
      }

      template {
        destination = "local/defaults.env"
        change_mode = "noop"
        env         = true

        data = <<-EOT
          # The defaults of the keys that config leaves out.
          %{if local.config != ""~}
          CONSUL_VIP_LOG_LEVEL='${var.log_level}'
          CONSUL_VIP_LOG_JSON=true
          CONSUL_VIP_DATA_DIR='{{ env "NOMAD_ALLOC_DIR" }}/data'
          CONSUL_VIP_CONSUL_PREFIX='[[ var "prefix" . ]]'
          CONSUL_VIP_VIP_PRIORITY='{{ env "meta.vip_priority" }}'
          CONSUL_VIP_VIP_ON_OUTAGE='${var.on_outage}'
          [[- with var "interface" . ]]
          CONSUL_VIP_VIP_INTERFACE='[[ . ]]'
          [[- end ]]
          %{endif~}
        EOT
      }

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
        memory = 40 + ceil(0.08 * local.addresses) + (length(var.pool) > 0 ? 20 : 0) + (local.config == "" ? 0 : 88)
      }
    }
  }
}
