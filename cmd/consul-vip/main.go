// Command consul-vip keeps floating IP addresses on the nodes of a Consul
// cluster: the node that holds an address's lock in Consul binds and announces
// the address.
package main

import (
	"os"

	"github.com/consul-vip/consul-vip/internal/cli"
)

// version is set by the linker when a release is built.
var version = ""

func main() { os.Exit(cli.Main(version)) }
