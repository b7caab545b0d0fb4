package status

import "context"

// outputsPath is the route of [outputs], only on the socket.
const outputsPath = "/v1/outputs"

// outputs is what failing programs and checks in Consul have printed. That may have secrets, so it is not in the JSON of a Snapshot.
type outputs struct {
	Checks map[string]string `json:"checks"` // by name
	Hooks  map[string]string `json:"hooks"`  // by the address whose acquired hook fails
}

func (s *Snapshot) outputs() outputs {
	o := outputs{map[string]string{}, map[string]string{}}
	for _, c := range s.Checks {
		o.Checks[c.Name] = c.Output
	}
	for i := range s.Addresses {
		if a := &s.Addresses[i]; a.HookOutput != "" {
			o.Hooks[a.VIP] = a.HookOutput
		}
	}
	return o
}

// GetOutputs adds the outputs to a Snapshot that [Get] has read from the same socket.
func (s *Snapshot) GetOutputs(ctx context.Context, path string) error {
	var o outputs
	err := request(ctx, path, outputsPath, &o)
	for i := range s.Checks {
		s.Checks[i].Output = o.Checks[s.Checks[i].Name]
	}
	for i := range s.Addresses {
		s.Addresses[i].HookOutput = o.Hooks[s.Addresses[i].VIP]
	}
	return err
}
