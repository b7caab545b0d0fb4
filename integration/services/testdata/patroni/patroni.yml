# The test sets the name, the addresses and the directories by variables.
scope: lab
consul:
  host: 127.0.0.1:8500
restapi:
  listen: 0.0.0.0:8008
bootstrap:
  dcs:
    ttl: 20 # the least that Consul allows
    loop_wait: 2
    retry_timeout: 5
    failsafe_mode: true
  initdb: [no-sync, locale: C]
  pg_hba:
    - host all all 0.0.0.0/0 trust
    - host replication all 0.0.0.0/0 trust
postgresql:
  listen: "*:5432" # as in docs/guides/services.md
  basebackup: [no-sync, checkpoint: fast]
  authentication:
    superuser: { username: postgres }
    replication: { username: replicator, password: lab }
  parameters:
    fsync: "off"
    shared_buffers: 16MB
    dynamic_shared_memory_type: mmap # a killed server would leave files in /dev/shm
    unix_socket_directories: ""
