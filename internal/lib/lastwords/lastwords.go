// Package lastwords finds in an agent's log why the agent has exited.
package lastwords

import (
	"encoding/json"
	"regexp"
	"strings"
)

// problem matches the first line of a problem in the configuration. The lines below it quote the file, which may have secrets.
var problem = regexp.MustCompile(`^[^\s"]+:\d+:\d+: Error: `)

// In returns the reason for the latest exit, in the words of the agent or of systemd, or "". The log may be text or JSON.
// Its last line may be any line of the next process.
func In(newestFirst []string) string {
	for _, line := range newestFirst {
		var entry struct {
			Message string `json:"@message"`
			Reason  string
		}
		if json.Unmarshal([]byte(line), &entry) == nil && entry.Message == "consul-vip stopped" {
			return entry.Reason
		}
		if _, fields, found := strings.Cut(line, "consul-vip stopped: reason="); found {
			return fields
		}
		if _, step, found := strings.Cut(line, ": Failed at step "); found { // systemd could not set up the process
			return "failed at step " + step
		}
		for _, prefix := range []string{"consul-vip: ", "Error: ", "panic: "} {
			if reason, found := strings.CutPrefix(line, prefix); found {
				return reason
			}
		}
		if problem.MatchString(line) {
			return line
		}
	}
	return ""
}
