package status

import (
	"context"
	"encoding/json"
	"net/http"
)

// nomadPath is the route of [NomadAccess], only on the socket of an agent that asks Nomad before it stops.
const nomadPath = "/v1/nomad"

// NomadAccess says in which ways the agent can read its allocation. It has the fields of nomad.Access.
type NomadAccess struct {
	TaskAPI bool   `json:"task_api"`
	HTTP    bool   `json:"http"`
	Outage  bool   `json:"outage"`
	Needs   string `json:"needs,omitempty"`
}

// NomadTrial finds out the agent's access. Each request runs it anew, because a policy can change while the agent runs.
type NomadTrial func(context.Context) NomadAccess

func (try NomadTrial) serve(w http.ResponseWriter, r *http.Request) {
	_ = json.NewEncoder(w).Encode(try(r.Context())) // fails if the client has gone
}

// GetNomadAccess has the agent at a socket try to read its allocation.
func GetNomadAccess(ctx context.Context, path string) (a NomadAccess, err error) {
	err = request(ctx, path, nomadPath, &a)
	return a, err
}
