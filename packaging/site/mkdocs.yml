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
  - Tutorials:
      - Your first address: tutorials/first-address.md
      - Under Nomad: tutorials/nomad.md
      - In front of Traefik: tutorials/traefik.md
      - A job asks for its address: tutorials/pool.md
  - Set up:
      - Requirements: requirements.md
      - Network: network.md
      - Consul: consul.md
      - Checking a host: doctor.md
      - Install and upgrade: install.md
      - systemd: systemd.md
      - Nomad: nomad.md
      - In front of a database: database.md
      - From keepalived: keepalived.md
  - Operate:
      - Daily work: operating.md
      - History: history.md
      - Groups: groups.md
      - Pools: pools.md
      - Troubleshooting: troubleshooting.md
      - Monitoring: telemetry.md
      - Alerts: alerts.md
  - Reference:
      - Commands: commands.md
      - Configuration: configuration.md
      - Hooks: hooks.md
      - Log lines: logs.md
      - Metrics: metrics.md
      - announce and probe: wire.md
  - Background:
      - How an address moves: moving.md
      - Failures and limits: failures.md
      - Design: design.md
      - Keys in Consul: keys.md
      - The life of an address: takeover.md
      - Go packages: packages.md
      - Comparison: comparison.md
      - Benchmarks: benchmarks.md
      - Making a release: releasing.md
