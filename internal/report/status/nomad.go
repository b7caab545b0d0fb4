package status

import (
	"context"
	"encoding/json"
	"net/http"

	"github.com/consul-vip/consul-vip/internal/system/nomad"
)

// nomadPath is the route of [nomad.Access], only on the socket of an agent that asks Nomad before it stops.
const nomadPath = "/v1/nomad"

// NomadTrial finds out the agent's access. Each request runs it anew, because a policy can change while the agent runs.
type NomadTrial func(context.Context) nomad.Access

func (try NomadTrial) serve(w http.ResponseWriter, r *http.Request) {
	_ = json.NewEncoder(w).Encode(try(r.Context())) // fails if the client has gone
}

// GetNomadAccess has the agent at a socket try to read its allocation.
func GetNomadAccess(ctx context.Context, path string) (a nomad.Access, err error) {
	err = request(ctx, path, nomadPath, &a)
	return a, err
}
