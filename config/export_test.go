package config

// LoadText loads a configuration of one file, without variables.
func LoadText(name string, text []byte) (*Config, error) {
	return Texts{name: text}.Load(nil, name)
}
