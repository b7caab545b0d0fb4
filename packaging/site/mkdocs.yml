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
      - Concepts: concepts.md
      - How an address moves: moving.md
      - Comparison: comparison.md
  - Tutorials:
      - Your first address: tutorials/first-address.md
      - Under Nomad: tutorials/nomad.md
      - In front of Traefik: tutorials/traefik.md
      - A job asks for its address: tutorials/pool.md
  - Recipes:
      - Two HAProxy hosts: recipe-haproxy.md
      - Three servers: recipe-servers.md
      - Two routers: recipe-routers.md
  - Guides:
      - Install: install.md
      - Prepare Consul: consul.md
      - systemd: systemd.md
      - Nomad: nomad.md
      - Choose on_outage: outages.md
      - Follow a service: checks.md
      - In front of a database: database.md
      - From keepalived: keepalived.md
      - Groups: groups.md
      - Pools: pools.md
      - Routes: routes.md
      - Reset connections: connections.md
      - Monitoring: telemetry.md
      - Daily work: operating.md
      - Restarts and reboots: restarts.md
      - Troubleshooting: troubleshooting.md
      - Upgrade: upgrade.md
  - Reference:
      - Requirements: requirements.md
      - Network: network.md
      - Configuration: configuration.md
      - Commands: commands.md
      - doctor: doctor.md
      - history: history.md
      - import: import.md
      - announce and probe: wire.md
      - Placement: placement.md
      - Hooks: hooks.md
      - Failures and limits: failures.md
      - Benchmarks: benchmarks.md
      - HTTP endpoints: http.md
      - Metrics: metrics.md
      - Alerts: alerts.md
      - Log lines: logs.md
  - Internals:
      - Design: design.md
      - Keys in Consul: keys.md
      - The life of an address: takeover.md
      - Go packages: packages.md
      - Testing: testing.md
      - Making a release: releasing.md
