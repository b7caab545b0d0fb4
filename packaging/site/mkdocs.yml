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
  - Start:
      - An ingress on three servers: start/ingress.md
      - Concepts: start/concepts.md
      - Install: start/install.md
      - Comparison: start/comparison.md
  - Guides:
      - Nomad: guides/nomad.md
      - Without Nomad: guides/systemd.md
      - Services: guides/services.md
      - Groups and routes: guides/groups.md
      - Two routers: recipes/routers.md
      - Pools: guides/pools.md
      - A fixed source address: recipes/egress.md
      - Outages of Consul: guides/outages.md
      - From keepalived: guides/keepalived.md
      - Daily work: guides/operating.md
      - Tokens and certificates: guides/credentials.md
      - Monitoring: guides/monitoring.md
      - Troubleshooting: guides/troubleshooting.md
      - Upgrade: guides/upgrade.md
  - Reference:
      - Failures and limits: reference/failures.md
      - Configuration: reference/configuration.md
      - Commands: reference/commands.md
      - Placement: reference/placement.md
      - Hooks: reference/hooks.md
      - Network: reference/network.md
      - The Nomad job: reference/nomad.md
      - Untested versions: reference/versions.md
      - Metrics: reference/metrics.md
      - Log lines: reference/logs.md
      - Benchmarks: reference/benchmarks.md
  - Internals:
      - Architecture: internals/architecture.md
      - Protocol: internals/protocol.md
      - Failover without Consul: internals/failover.md
      - Longest times without an owner: internals/bounds.md
      - Rare cases of two owners: internals/rare-two-owners.md
      - Rare cases of no owner: internals/rare-no-owner.md
      - Rare cases of moves: internals/rare-moves.md
      - Rare cases of hooks: internals/rare-hooks.md
      - How deploy paces an update: internals/deploy.md
      - Formats: internals/formats.md
      - Testing: internals/testing.md
      - Benchmark method: internals/benchmark-method.md
