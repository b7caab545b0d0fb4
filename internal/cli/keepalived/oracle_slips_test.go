package keepalived

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
)

// slipless has a value other than the default wherever a slip can be.
const slipless = `vrrp_script s0 {
script /usr/bin/true
interval 7
timeout 6
rise 4
fall 5
}
vrrp_instance A {
interface eth0
virtual_router_id 1
priority 150
preempt_delay 30
advert_int 2
down_timer_adverts 9
garp_master_refresh 60
notify_master /usr/bin/true
track_script {
s0
}
virtual_ipaddress {
10.77.0.100/24
10.77.0.101
}
}
`

// TestOracleOfSlips compares what the real keepalived makes of a file with a mistake. Each must get a warning of its own.
func TestOracleOfSlips(t *testing.T) {
	needsKeepalived(t)
	plain := imported(t, slipless, nil)
	defaults := load(t, imported(t, inInstance(""), nil)).VIPs[0]
	for right, slips := range map[string][]string{
		"interval 7":             {"interval 7s", "interval -7", "interval x", "interval 1e1"},
		"timeout 6":              {"timeout 6;"},
		"rise 4":                 {"rise 2.5", "rise -1"},
		"fall 5":                 {"fall five"},
		"priority 150":           {"priority 150;", "priority 300", "priority 0"},
		"preempt_delay 30":       {"preempt_delay 30s", "preempt_delay 1001"},
		"advert_int 2":           {"advert_int 2s", "advert_int 2,5", "advert_int 256", "advert_int 2\nadvert_int 0"},
		"down_timer_adverts 9":   {"down_timer_adverts 9;", "down_timer_adverts 101"},
		"garp_master_refresh 60": {"garp_master_refresh 2m", "garp_master_refresh off"},
		"/24":                    {"/24;", "/024", "/33", "/255.255.255.0"},
		"10.77.0.101":            {"10.77.0.101;", "10.77.0.011", "example.com"},
		"script /usr/bin/true":   {"", `script ""`},
		"master /usr/bin/true":   {`master ""`, `master "/usr/bin/true`},
		"}\n}\n":                 {"}\n", "", "}\n}\n}\n", "};\n};\n"},
		"vrrp_instance":          {"}\nvrrp_instance", "vrrp_track_process p {\n}\nvrrp_instance"},
	} {
		for _, slip := range slips {
			dir := t.TempDir() // that of the subtest would have braces in its name, which keepalived expands
			t.Run(right+" as "+slip, func(t *testing.T) {
				text := strings.Replace(slipless, right, slip, 1)
				require.NoError(t, os.WriteFile(filepath.Join(dir, "main.conf"), []byte(text), 0o600))
				result := imported(t, text, nil)
				assert.NotSubset(t, warningTexts(plain), warningTexts(result))
				oracle{t: t, dump: dumpOf(t, dir), cfg: load(t, result), result: result}.compareValues(defaults)
			})
		}
	}
}

func warningTexts(r Result) (texts []string) {
	for _, w := range r.Warnings {
		texts = append(texts, w.Text)
	}
	return texts
}

// compareValues compares all values of slipless.
func (o oracle) compareValues(defaults config.VIP) {
	i := o.dump.below(" VRRP Instance = A")
	vips := o.addresses(i)
	v := vips[0]
	assert.Len(o.t, o.cfg.VIPs, len(vips))
	assert.Equal(o.t, o.placement(i), fmt.Sprint(ownerPriority-v.Priority, v.PreemptDelay))
	silence := o.seconds(i.value("Advert interval")) * time.Duration(leadingInteger(i.value("Down timer adverts")))
	assert.Equal(o.t, silence, v.HostCheck.Interval*time.Duration(v.HostCheck.Misses))
	assert.Equal(o.t, cmp.Or(o.seconds(i.value("Gratuitous ARP refresh")), defaults.Announce.Interval), v.Announce.Interval)
	assert.Equal(o.t, i.value("Master state transition script") != "", len(o.cfg.Hooks) > 0, "a hook")
	o.checks("A", v)
	for _, k := range o.cfg.Checks {
		script := o.dump.below(" VRRP Script = " + k.Name)
		assert.Equal(o.t, script.value("Rise")+" "+script.value("Fall"), fmt.Sprint(k.Rise, k.Fall))
	}
}
