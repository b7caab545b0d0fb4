package health

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"time"

	"github.com/consul-vip/consul-vip/config"
)

// Digest identifies the definition of a check, without showing its secrets. Saved files have it, so the names and the
// order of these fields must never change. Give a new field the tag omitzero.
func Digest(c config.Check) string {
	definition, _ := json.Marshal(struct { // it has only strings and numbers
		Name, HTTP                  string
		Header                      map[string]string
		TLSSkipVerify               bool
		ExpectStatus                int
		ExpectText, TCP             string
		Command                     []string
		Service, Interface, Process string
		Interval, Timeout           time.Duration
		Rise, Fall                  int
		Retry                       time.Duration `json:",omitzero"`
		User                        string        `json:",omitzero"`
	}{
		c.Name, c.HTTP, c.Header, c.TLSSkipVerify, c.ExpectStatus, c.ExpectText, c.TCP, c.Command,
		c.Service, c.Interface, c.Process, c.Interval, c.Timeout, c.Rise, c.Fall, c.Retry, c.User,
	})
	return fmt.Sprintf("%.8x", sha256.Sum256(definition))
}
