package health

import (
	"reflect"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
)

// releasedCheck sets each field of 0.7.0.
var releasedCheck = config.Check{
	Name: "web", HTTP: "http://localhost/?a&b", Header: map[string]string{"b": "2", "a": "1"}, TLSSkipVerify: true, ExpectStatus: 204,
	ExpectText: "<ok>", TCP: "localhost:80", Command: []string{"test", "-e"}, Service: "db", Interface: "eth0", Process: "nginx",
	Interval: 2 * time.Second, Timeout: time.Second, Rise: 2, Fall: 3,
}

// Saved files have these values. With others, an upgrade would discard the results of all checks.
func TestDigestKeepsItsForm(t *testing.T) {
	assert.Equal(t, "4b12f137cbe1d009", Digest(releasedCheck))
	assert.Equal(t, "a4a30a412b523d2b", Digest(config.Check{Name: "web"}))
}

func TestDigestCoversEachField(t *testing.T) {
	full := releasedCheck // set newer fields in this copy
	full.Retry, full.User = time.Millisecond, "web"
	for field := range reflect.TypeOf(full).Fields() {
		without := full
		reflect.ValueOf(&without).Elem().FieldByIndex(field.Index).SetZero()
		assert.NotEqual(t, Digest(full), Digest(without),
			"add config.Check.%s to the end of the struct in Digest, with the tag `json:\",omitzero\"`, and set it in this test's copy of releasedCheck", field.Name)
	}
}
