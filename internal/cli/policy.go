package cli

import (
	"flag"
	"io"

	"github.com/consul-vip/consul-vip/internal/cli/policy"
)

func policyHelp() string {
	fs, _ := newPolicyFlags(nil)
	return help("policy -node=NAME [options] [FILE|DIR ...]", `
  Prints the policy for Consul's ACLs that an agent with this configuration needs
  on one node. It takes the configuration as job does, and contacts nothing.

    consul-vip policy -node=h1 vip.hcl |
      consul acl policy create -name=consul-vip-h1 -rules=-
    consul acl token create -policy-name=consul-vip-h1

  The policy lets the agent:

    - write its keys and its history,
    - hold a session on its own node, and see which nodes have the other sessions,
    - read the name and the settings of its Consul agent,
    - register its own service, whose check ends the session if the agent dies,
    - read the services of its checks and pools, and the checks of its own node.

  Exit codes: 0 printed, 1 failure, 2 usage, 3 a problem in the configuration.`, fs)
}

type policyOptions struct {
	remoteConfig
	node string
}

func newPolicyFlags(out io.Writer) (*flag.FlagSet, *policyOptions) {
	fs := flagSet("policy", out)
	o := new(policyOptions)
	o.register(fs)
	fs.StringVar(&o.node, "node", "", "the host's `name` in consul members, also if the configuration has a node_name")
	return fs, o
}

func (c *console) runPolicy(args []string) int {
	fs, o := newPolicyFlags(c.stderr)
	if err := parse(fs, args); err != nil {
		return exitCode(err)
	}
	return report(c.stderr, c.printPolicy(fs, o))
}

func (c *console) printPolicy(fs *flag.FlagSet, o *policyOptions) error {
	if o.node == "" {
		return usageError(`policy needs -node, with the host's name in "consul members"`)
	}
	texts, files, err := o.sources(fs, c.stdin, c.packaged)
	if err != nil {
		return err
	}
	cfg, _, err := texts.Collect(o.ClientEnv(), files...)
	if err != nil {
		return err
	}
	_, err = io.WriteString(c.stdout, policy.Text(cfg, o.node))
	return err
}
