package drift

import (
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
)

// eachBlock has a block of each kind, with settings under which all keys have an effect.
const eachBlock = `data_dir = "/var/lib/vip"; node_name = "h1"; http { address = "127.0.0.1:9555" }
check "web" {; http = "http://localhost"; header = { b = "2", a = "1" }; interval = "1s"; timeout = "500ms"; }
check "db" {; command = ["psql", "-c", "select 1"]; timeout = "500ms"; }
hook "x" {; on = ["acquired", "released"]; command = ["echo", "a b"]; vips = ["10.0.0.1"]; }
vip "10.0.0.1" {; require = ["web", "db"]; preempt = true; on_outage = "keep"; host_check { witnesses = ["10.0.0.254"] }; }
pool "p" {; addresses = ["10.1.0.1-10.1.0.9"]; on_outage = "keep"; }`

// The commands of later versions compare their texts with those of a running agent.
func TestPrivateKeepsItsForm(t *testing.T) {
	assert.Subset(t, Private(parse(t, eachBlock)), Settings{
		"announce":             "10s 1s",
		`check "db"`:           "ce9e15851d42",
		`check "web"`:          "1246b3283b53",
		"data_dir":             "fd865e1055b6",
		"group":                `""`,
		`hook "x"`:             "72726e6c3363",
		"host_check.witnesses": "[10.0.0.254]",
		"http":                 "[127.0.0.1:9555]",
		"interface":            `""`,
		"log_json":             "false",
		"log_level":            "info",
		"node_name":            "h1",
		`pool "p"`:             "61417aa50416",
		"prefix length":        "32",
		"priority":             "100",
		"service":              "consul-vip",
		"the hooks":            "225893dd7e0e",
		"the pools":            "7eae3803bb96",
	})
}

// uncompared are the fields of a configuration that Private leaves out.
var uncompared = []string{
	".Socket", ".Consul.Address", ".Consul.TokenFile", ".Consul.Prefix", // how the agent is reached and reaches Consul
	".HostCheck",                                                                    // each block has a copy
	".VIPs.Service", ".Pools.Template.Service", ".Pools.Template.Pool", ".Warnings", // no key sets them
	".HTTP.Network", // follows from the address
}

func TestPrivateCoversEachField(t *testing.T) {
	cfg := parse(t, eachBlock)
	before := Private(cfg)
	var missed []string
	changeEach(t, "", reflect.ValueOf(cfg).Elem(), func(path string) {
		if maps.Equal(before, Private(cfg)) {
			missed = append(missed, path)
		}
	})
	assert.Empty(t, missed, "give each a new key in Shared or Private")
}

// changeEach changes each field below v in turn, calls changed, and restores the field.
func changeEach(t *testing.T, path string, v reflect.Value, changed func(path string)) {
	isBlock := func(of reflect.Type) bool {
		return of.Kind() == reflect.Struct && of.PkgPath() == reflect.TypeFor[config.Config]().PkgPath()
	}
	switch {
	case slices.Contains(uncompared, path):
	case isBlock(v.Type()):
		for field, value := range v.Fields() {
			changeEach(t, path+"."+field.Name, value, changed)
		}
	case v.Kind() == reflect.Slice && isBlock(v.Type().Elem()):
		require.Positive(t, v.Len(), "eachBlock lacks %s", path)
		changeEach(t, path, v.Index(0), changed)
	default:
		defer v.Set(reflect.ValueOf(v.Interface()))
		v.Set(reflect.ValueOf(otherThan(v)).Convert(v.Type()))
		changed(path)
	}
}

func otherThan(v reflect.Value) any {
	switch {
	case v.Kind() == reflect.Bool:
		return !v.Bool()
	case v.Kind() == reflect.String:
		return v.String() + "x"
	case v.CanInt():
		return v.Int() + 1
	case v.Kind() == reflect.Slice:
		return reflect.MakeSlice(v.Type(), v.Len()+2, v.Len()+2).Interface()
	case v.Type() == reflect.TypeFor[netip.Prefix]():
		return netip.MustParsePrefix("10.0.0.1/8")
	}
	return reflect.Zero(v.Type()).Interface()
}
