package lab

import (
	"encoding/json"
	"os"
)

// Rename gives the agent another node name for its next start.
func (a *ConsulAgent) Rename(node string) error {
	text, err := os.ReadFile(a.config)
	if err != nil {
		return err
	}
	var config map[string]any
	if err := json.Unmarshal(text, &config); err != nil {
		return err
	}
	config["node_name"] = node
	text, err = json.Marshal(config)
	if err != nil {
		return err
	}
	return os.WriteFile(a.config, text, 0o644)
}

// Wipe removes the data of the agent, which must not be running. Its next start draws another node ID.
func (a *ConsulAgent) Wipe() error { return os.RemoveAll(a.Host.dataDir) }
