package config

import (
	"reflect"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/gohcl"
)

// decode reads a body into the types of the language, as gohcl.DecodeBody does. That works out the schema
// anew for every block, which would be two thirds of a reload with thousands of addresses.
func decode(body hcl.Body) (raw rawConfig, diags hcl.Diagnostics) {
	vips, rest, diags := body.PartialContent(&hcl.BodySchema{
		Blocks: []hcl.BlockHeaderSchema{{Type: "vip", LabelNames: []string{"address"}}},
	})
	diags = append(diags, gohcl.DecodeBody(rest, evaluation, &raw)...)
	d := newVIPDecoder()
	raw.VIPs = make([]rawVIP, len(vips.Blocks))
	for i, block := range vips.Blocks {
		diags = append(diags, d.decode(block, &raw.VIPs[i])...)
	}
	return raw, diags
}

// vipDecoder knows what the tags of rawVIP say.
type vipDecoder struct {
	schema *hcl.BodySchema
	fields map[string]int // by key
}

func newVIPDecoder() vipDecoder {
	d := vipDecoder{fields: map[string]int{}}
	d.schema, _ = gohcl.ImpliedBodySchema(rawVIP{})
	for f := range reflect.TypeFor[rawVIP]().Fields() {
		key, _, _ := strings.Cut(f.Tag.Get("hcl"), ",")
		d.fields[key] = f.Index[0]
	}
	return d
}

// decode reads a vip block. It leaves one that has other blocks in it to gohcl.
func (d vipDecoder) decode(block *hcl.Block, vip *rawVIP) hcl.Diagnostics {
	vip.Address, vip.AddressRange = block.Labels[0], block.LabelRanges[0]
	content, diags := block.Body.Content(d.schema)
	if len(content.Blocks) > 0 {
		return gohcl.DecodeBody(block.Body, evaluation, vip)
	}
	for key, a := range content.Attributes {
		reflect.ValueOf(vip).Elem().Field(d.fields[key]).Set(reflect.ValueOf(a))
	}
	return diags
}
