package nomad

import (
	"context"
	"errors"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"time"
)

// Version is a major, a minor and a patch version of Nomad, or nil if it is unknown.
type Version []int

// Before reports whether the version is known to be older than another.
func (v Version) Before(other ...int) bool { return v != nil && slices.Compare(v, other) < 0 }

var versionSyntax = regexp.MustCompile(`^\s*(?:Nomad )?v?(\d{1,3})\.(\d{1,3})(?:\.(\d{1,3}))?\b`)

// ParseVersion takes a version such as "1.10", or the output of "nomad version".
func ParseVersion(text string) (Version, error) {
	found := versionSyntax.FindStringSubmatch(text)
	if found == nil {
		return nil, errors.New("not a version; use a value such as 1.10")
	}
	v := make(Version, 3)
	for i := range v {
		v[i], _ = strconv.Atoi(found[i+1]) // 0 without a patch version
	}
	return v, nil
}

// InstalledVersion asks the nomad on PATH, because the API tells the version only to a token.
func InstalledVersion(ctx context.Context) (Version, error) {
	nomad := exec.CommandContext(ctx, "nomad", "version")
	nomad.WaitDelay = time.Second // a wrapper's child may keep the output open
	out, err := nomad.Output()
	if err != nil {
		return nil, err
	}
	return ParseVersion(string(out))
}
