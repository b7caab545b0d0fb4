package job

import (
	"fmt"
	"path"
	"regexp"
	"strings"

	"github.com/consul-vip/consul-vip/config"
)

// checkFiles finds tokens, certificates and sockets that the agent would look for in its task's directory.
func (r *review) checkFiles(cfg *config.Config) {
	needed := func(key, name string) {
		switch {
		case !stray(name):
		case r.Image != "": // its working directory may have the file
			r.warn(key, relativePath, notCarried(name))
		default:
			r.refuse(key, relativePath, notCarried(name))
		}
	}
	needed("consul.token_file", cfg.Consul.TokenFile)
	if cfg.Consul.TokenFile == "" {
		needed("CONSUL_HTTP_TOKEN_FILE", r.variable("CONSUL_HTTP_TOKEN_FILE"))
	}
	if socket, ok := strings.CutPrefix(r.variable("CONSUL_HTTP_ADDR"), "unix://"); ok && cfg.Consul.Address == "" {
		needed("CONSUL_HTTP_ADDR", socket)
	}
	for _, key := range []string{"CACERT", "CAPATH", "CLIENT_CERT", "CLIENT_KEY"} {
		needed("CONSUL_"+key, r.variable("CONSUL_"+key))
		if name := r.variable("NOMAD_" + key); stray(name) { // the agent starts without it
			r.warn("NOMAD_"+key, relativePath, notCarried(name))
		}
	}
}

// checkPrograms does the same for the agent's binary, and for the programs and scripts of checks and hooks.
func (r *review) checkPrograms(cfg *config.Config) {
	if strayProgram(r.Binary) && !strings.HasPrefix(r.Binary, "${") { // Nomad replaces its variables there
		r.refuse("-binary", relativePath, notCarried(r.Binary))
	}
	command := func(kind, name string, args []string) {
		for i, arg := range args {
			if strayProgram(arg) && (i == 0 || strings.HasPrefix(arg, "./") || strings.HasPrefix(arg, "../")) {
				program, _, _ := strings.Cut(arg, " ") // the rest of a shell's line may be secret
				r.warn(fmt.Sprintf("%s %q", kind, name), relativePath, notCarried(program))
			}
		}
	}
	for _, c := range cfg.Checks {
		command("check", c.Name, c.Command)
	}
	for _, h := range cfg.Hooks {
		command("hook", h.Name, h.Command)
	}
}

const relativePath = "Relative path"

func notCarried(name string) string {
	return fmt.Sprintf("The job does not carry %s. Put it on each client, or into the image, and write its absolute path there.", name)
}

// taskDirectory matches the directories into which Nomad, or a block that the user adds to the job, can put a file.
var taskDirectory = regexp.MustCompile(`^(local|secrets|tmp|\.\./alloc)(/|$)`)

// stray reports whether a path of Linux is relative, and leads into none of the task's directories.
func stray(name string) bool {
	return name != "" && !path.IsAbs(name) && !taskDirectory.MatchString(path.Clean(name))
}

// strayProgram is stray for a program, whose bare name is searched in PATH.
func strayProgram(name string) bool { return strings.ContainsAny(name, `/\`) && stray(name) }
