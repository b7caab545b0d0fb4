variable "image" {
  type        = string
  description = "The consul-vip image with its tag."
}

variable "vips" {
  type        = list(string)
  description = "The floating addresses. A prefix length may follow, /32 is the default. Without vips, pool and config, 10.77.0.100."
  default     = []
}

variable "pool" {
  type        = list(string)
  description = "The addresses, ranges and CIDR blocks that services may ask for by a tag."
  default     = []
}

variable "on_outage" {
  type        = string
  description = "While Consul is down: release, keep or failover. Use failover if the clients are also Consul's servers."
  default     = "release"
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

# The job file has no variables for these settings, because it can be edited.

variable "interface" {
  type        = string
  description = "The interface to bind to. Empty for the one whose subnet contains the address."
  default     = ""
}

variable "job_name" {
  type        = string
  description = "The name of the job. Each Ethernet segment needs its own job."
  default     = "consul-vip"
}

variable "datacenters" {
  type        = list(string)
  description = "The datacenters whose clients run consul-vip. Empty for all."
  default     = []
}

variable "node_pool" {
  type        = string
  description = "The node pool whose clients run consul-vip. Empty for Nomad's default."
  default     = ""
}

variable "nomad_before_1_8" {
  type        = bool
  description = "Whether Nomad is older than 1.8, and so has max_client_disconnect instead of the disconnect block."
  default     = false
}
