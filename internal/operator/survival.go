package operator

import (
	"context"
	"net/http"
	"slices"

	"github.com/consul-vip/consul-vip/internal/lib/printable"
	"github.com/consul-vip/consul-vip/lease/consul"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// Quorum reads Consul's servers for the addresses whose survival depends on them. It asks for the voters only if one of their
// owners is a server, because most tokens may not read the voters, and Consul logs each refusal. A failure becomes
// [kv.Quorum].Unknown.
func (o *Operator) Quorum(ctx context.Context, s *kv.State, vips []string) *kv.Quorum {
	q := new(kv.Quorum)
	if len(vips) == 0 {
		return q
	}
	ownerIsServer := func(vip string) bool {
		_, owner := s.Owner(vip)
		return slices.Contains(q.Servers, s.Members[owner].Agent.Host())
	}
	var err error
	q.Servers, err = o.consul.Servers(ctx)
	if err == nil && slices.ContainsFunc(vips, ownerIsServer) {
		q.Voters, q.Alive, err = o.consul.Voters(ctx)
	}
	q.Unknown = printable.Line(consul.Plain(err))
	if q.Servers != nil && consul.HTTPStatus(err) == http.StatusForbidden {
		q.Unknown = `the owner is a server of Consul, and the ACL token lacks operator = "read"`
	}
	return q
}
