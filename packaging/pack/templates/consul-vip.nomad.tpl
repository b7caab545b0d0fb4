# The job of nomad/consul-vip.nomad.hcl, which explains it.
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
  }

  group "consul-vip" {
    [[- if var "nomad_before_1_8" . ]]
    max_client_disconnect = "1h"
    [[- else ]]
    disconnect { lost_after = "1h" }
    [[- end ]]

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
      driver         = "docker"
      shutdown_delay = "1ms"
      kill_timeout   = "${10 + floor([[ len (var "vips" .) ]] / 100)}s"

      config {
        image        = "[[ var "image" . ]]"
        args         = ["agent", "-config=${NOMAD_TASK_DIR}/consul-vip.hcl"]
        network_mode = "host"
        cap_drop     = ["all"]
        cap_add      = ["net_admin", "net_raw"]
      }

      template {
        destination   = "local/consul-vip.hcl"
        change_mode   = "signal"
        change_signal = "SIGHUP"

        data = <<-EOT
          log_level = "[[ var "log_level" . ]]"
          log_json  = true

          # For a start without Consul. The directory outlives the task, but not the allocation.
          data_dir = "{{ env "NOMAD_ALLOC_DIR" }}/data"

          consul {
            prefix = "[[ var "prefix" . ]]"
          }

          http {
            address = env("NOMAD_ADDR_http")
          }

          %{for vip in [[ if or (var "vips" .) (var "pool" .) ]][[ var "vips" . | toJson ]][[ else ]]["10.77.0.100"][[ end ]]~}
          vip "${vip}" {
            [[- with var "interface" . ]]
            interface = "[[ . ]]"
            [[- end ]]
            # To prefer a client, set vip_priority = "10" in its metadata.
            priority  = {{ or (env "meta.vip_priority") "100" }}
            on_outage = "[[ var "on_outage" . ]]"
          }
          %{endfor~}
          %{if length([[ var "pool" . | toJson ]]) > 0~}
          pool "default" {
            addresses = ${jsonencode([[ var "pool" . | toJson ]])}
            [[- with var "interface" . ]]
            interface = "[[ . ]]"
            [[- end ]]
            priority  = {{ or (env "meta.vip_priority") "100" }}
            on_outage = "[[ var "on_outage" . ]]"
          }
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
        memory = 40 + ceil(0.08 * [[ len (var "vips" .) ]]) + [[ if var "pool" . ]]20[[ else ]]0[[ end ]] # in MB, with 200 addresses from the pool
      }
    }
  }
}
