package scene

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// Logged returns the log lines with this message.
func Logged(p *lab.Process, message string) (found []lab.Entry) {
	for _, e := range p.Entries() {
		if e.Message() == message {
			found = append(found, e)
		}
	}
	return found
}

// Logs is met when a process has logged this message so many times.
func Logs(p *lab.Process, message string, times int) Condition {
	return Expect(fmt.Sprintf("%s to log %q %d times", p.Host.Name, message, times), func() error {
		if n := len(Logged(p, message)); n != times {
			return fmt.Errorf("%d", n)
		}
		return nil
	})
}

// Mentions is met when a message of a process contains a text.
func Mentions(p *lab.Process, text string) Condition {
	return Expect(fmt.Sprintf("%s to log %q", p.Host.Name, text), func() error {
		if Mentioned(p, text) == 0 {
			return errors.New("nothing of it")
		}
		return nil
	})
}

// Mentioned counts the messages of a process that contain a text.
func Mentioned(p *lab.Process, text string) (n int) {
	for _, e := range p.Entries() {
		if strings.Contains(e.Message(), text) {
			n++
		}
	}
	return n
}

// Outputs is met when a process has written a text.
func Outputs(p *lab.Process, text string) Condition {
	return Expect(fmt.Sprintf("%s to write %q", p.Host.Name, text), func() error {
		if !strings.Contains(p.String(), text) {
			return errors.New("nothing of it")
		}
		return nil
	})
}

// InState is met when the last state that a process logged of each address is this.
func InState(p *lab.Process, want string) Condition {
	return Expect(fmt.Sprintf("all addresses of %s in state %s", p.Host.Name, want), func() error {
		if !p.Running() {
			return errors.New("the process has ended")
		}
		states := make(map[string]string)
		for _, e := range Logged(p, "state changed") {
			states[e.Get("vip")] = e.Get("state")
		}
		for vip, state := range states {
			if state != want {
				return fmt.Errorf("%s in state %s", vip, state)
			}
		}
		if len(states) == 0 {
			return errors.New("no state yet")
		}
		return nil
	})
}

// logsOfConsul adds the warnings, errors and elections of every Consul agent, from now
// on, to the report.
func (s *Scene) logsOfConsul() {
	since := time.Now()
	for _, a := range s.Cluster.All() {
		s.Logs = append(s.Logs, func() string {
			text, err := os.ReadFile(a.Host.ConsulLog())
			if err != nil {
				return err.Error()
			}
			return fmt.Sprintf("log of Consul on %s:\n%s", a.Host.Name, troubles(string(text), since))
		})
	}
}

// troubles returns the lines of a Consul log since then that are warnings, errors or
// about the leader.
func troubles(text string, since time.Time) string {
	var found strings.Builder
	for line := range strings.Lines(text) {
		stamp, message, _ := strings.Cut(line, " ")
		at, err := time.Parse("2006-01-02T15:04:05.000Z0700", stamp)
		matters := strings.Contains(message, "[WARN]") || strings.Contains(message, "[ERROR]") || strings.Contains(message, "leader")
		if err == nil && at.After(since) && matters {
			found.WriteString(line)
		}
	}
	return found.String()
}

// Tells is met when one line in the log of a process, with its fields, has all of these
// texts.
func Tells(p *lab.Process, texts ...string) Condition {
	return Expect(fmt.Sprintf("%s to log a line with %q", p.Host.Name, texts), func() error {
		for _, e := range p.Entries() {
			line, err := json.Marshal(e)
			if err != nil {
				return err
			}
			if !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(string(line), text) }) {
				return nil
			}
		}
		return fmt.Errorf("no such line")
	})
}
