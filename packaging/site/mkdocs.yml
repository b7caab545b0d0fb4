# The documentation as a site: `make site` writes it to dist/site. It needs no network to build, and
# none to read.
site_name: consul-vip
site_url: "" # links are relative, so that the pages can be opened from a directory
use_directory_urls: false
docs_dir: ../../docs
site_dir: ../../dist/site
theme:
  name: mkdocs
  nav_style: light
  highlightjs: false # it would come from another site
plugins: [search]
hooks: [links.py]
markdown_extensions: [sane_lists]
nav:
  - Overview: index.md
  - Start here:
      - Concepts: start/concepts.md
      - How an address moves: start/moving.md
      - Comparison: start/comparison.md
  - Tutorials:
      - Your first address: start/first-address.md
      - Under Nomad: tutorials/nomad.md
      - In front of Traefik: tutorials/traefik.md
      - A job asks for its address: tutorials/pool.md
  - Recipes:
      - Two HAProxy hosts: recipes/haproxy.md
      - Three servers: recipes/servers.md
      - Two routers: recipes/routers.md
  - Guides:
      - Install: start/install.md
      - Prepare Consul: start/consul.md
      - systemd: guides/systemd.md
      - Nomad: guides/nomad.md
      - Choose on_outage: guides/outages.md
      - Follow a service: guides/services.md
      - In front of a database: guides/database.md
      - From keepalived: guides/keepalived.md
      - Groups: guides/groups.md
      - Pools: guides/pools.md
      - Routes: guides/routes.md
      - Reset connections: guides/connections.md
      - Monitoring: guides/monitoring.md
      - Daily work: guides/operating.md
      - Restarts and reboots: guides/restarts.md
      - Troubleshooting: guides/troubleshooting.md
      - Upgrade: guides/upgrade.md
  - Reference:
      - Requirements: start/requirements.md
      - Network: reference/network.md
      - Configuration: reference/configuration.md
      - Commands: reference/commands.md
      - doctor: reference/doctor.md
      - history: reference/history.md
      - import: guides/import.md
      - announce and probe: reference/wire.md
      - Placement: reference/placement.md
      - Hooks: reference/hooks.md
      - Failures and limits: reference/failures.md
      - Benchmarks: reference/benchmarks.md
      - HTTP endpoints: guides/http.md
      - Metrics: reference/metrics.md
      - Alerts: guides/alerts.md
      - Log lines: reference/logs.md
  - Internals:
      - Design: internals/protocol.md
      - Keys in Consul: internals/formats.md
      - The life of an address: internals/takeover.md
      - Go packages: internals/architecture.md
      - Testing: internals/testing.md
      - Making a release: internals/releasing.md
