package page

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/internal/operator"
	"github.com/consul-vip/consul-vip/internal/testkit/fixture"
)

func TestGroupThatIsApartIsAProblem(t *testing.T) {
	const member = `{"vips":{"10.0.0.1":1,"10.0.0.2":1},"groups":{"web":["10.0.0.1","10.0.0.2"]}}`
	for _, second := range []string{"h1", "h2"} {
		keys := fixture.KeysWith(map[string][2]string{
			"p/.members/h1": {member, "h1"}, "p/.members/h2": {member, "h2"},
			"p/10.0.0.1/.lock": {`{"state":"held","node":"h1","session":"h1"}`, "h1"},
			"p/10.0.0.2/.lock": {`{"state":"held","node":"` + second + `","session":"` + second + `"}`, second},
		})
		a := addressesOf(keys, operator.Statuses(keys))[0]
		assert.Equal(t, "web", a.Group)
		assert.Equal(t, second == "h2", a.Problem, "the second address on %s", second)
	}
}
