package config

import (
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2/gohcl"

	"github.com/consul-vip/consul-vip/config/internal/bounded"
)

// Outline names what stands at the top level of one file, without checking it. A block has its type and its label, as in
// "hook notify". Whatever cannot be read is left out.
func Outline(text string) (blocks, keys []string) {
	reader := bounded.NewReader(reflect.TypeFor[rawConfig](), nil)
	reader.Add("", []byte(text))
	bodies, _, _ := reader.Parse()
	schema, _ := gohcl.ImpliedBodySchema(rawConfig{})
	schema.Blocks = append(schema.Blocks, addressBlocks.Blocks...)
	for _, body := range bodies {
		content, _, _ := body.PartialContent(schema)
		keys = slices.AppendSeq(keys, maps.Keys(content.Attributes))
		for _, b := range content.Blocks {
			blocks = append(blocks, strings.Join(append([]string{b.Type}, b.Labels...), " "))
		}
	}
	slices.Sort(keys)
	return blocks, keys
}
