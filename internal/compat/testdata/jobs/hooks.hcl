hook "log" {
  on = ["acquired"]
  command = ["/bin/sh", "-c", <<END
logger "{{ $CONSUL_VIP_ADDRESS }}"
END
  ]
}
