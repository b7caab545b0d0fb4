package cli

import (
	"errors"
	"flag"
	"io"
	"os"
	"strings"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/cli/job"
)

// remoteConfig is the configuration of agents on other machines, as job and policy take it. The environment of this process is no
// part of it.
type remoteConfig struct {
	job.Options
	files paths
	vips  []string
}

func (r *remoteConfig) register(fs *flag.FlagSet) {
	r.Env = map[string]string{}
	fs.Var(&r.files, "config", "a `file` or directory, as for the agent; the same as an argument")
	fs.Func("vip", "an `address` with the default settings, instead of a file; may be repeated", r.addVIP)
	fs.Func("env", "a `variable` for the agent, as NAME=VALUE; may be repeated", r.AddVariable)
}

func (r *remoteConfig) addVIP(address string) error {
	r.vips = append(r.vips, address)
	_, err := config.ParseAddress(address)
	return err
}

// sources returns what to load after fs has been parsed, and adds the addresses of -vip to Env. packaged is the directory to
// read if there is nothing else.
func (r *remoteConfig) sources(fs *flag.FlagSet, stdin io.Reader, packaged string) (config.Texts, []string, error) {
	files := append(r.files, fs.Args()...)
	switch inEnv := r.Env[config.VIPsVariable] != ""; {
	case len(r.vips) > 0 && (len(files) > 0 || inEnv):
		return nil, nil, usageError("-vip cannot be combined with a file or " + config.VIPsVariable + "; add the address there")
	case len(r.vips) > 0:
		r.Env[config.VIPsVariable] = strings.Join(r.vips, ",")
	case len(files) == 0 && !inEnv && r.Env[config.PoolVariable] == "":
		if _, err := os.Stat(packaged); errors.Is(err, os.ErrNotExist) {
			return nil, nil, usageError("this command needs a file, a directory or -vip; there is no " + packaged)
		}
		files = paths{packaged}
	}
	return readStdin(stdin, files)
}
