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
	content, rest, diags := body.PartialContent(addressBlocks)
	diags = append(diags, gohcl.DecodeBody(rest, nil, &raw)...)
	d := newVIPDecoder()
	raw.VIPs = make([]rawVIP, 0, len(content.Blocks))
	for _, block := range content.Blocks {
		if block.Type == "vip" {
			raw.VIPs = append(raw.VIPs, rawVIP{})
			diags = append(diags, d.decode(block, &raw.VIPs[len(raw.VIPs)-1])...)
			continue
		}
		group, problems := d.decodeGroup(block)
		raw.Groups = append(raw.Groups, group)
		diags = append(diags, problems...)
		for _, vip := range group.VIPs {
			raw.VIPs = append(raw.VIPs, group.member(vip))
		}
	}
	return raw, diags
}

// addressBlocks are the blocks that define addresses.
var addressBlocks = &hcl.BodySchema{Blocks: []hcl.BlockHeaderSchema{
	{Type: "vip", LabelNames: []string{"address"}},
	{Type: "group", LabelNames: []string{"name"}},
}}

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
	vip.Address = block.Labels[0]
	vip.AddressRange = block.LabelRanges[0]
	content, diags := block.Body.Content(d.schema)
	if len(content.Blocks) > 0 {
		return gohcl.DecodeBody(block.Body, nil, vip)
	}
	for key, a := range content.Attributes {
		reflect.ValueOf(vip).Elem().Field(d.fields[key]).Set(reflect.ValueOf(a))
	}
	return diags
}

// decodeGroup reads a group block.
func (d vipDecoder) decodeGroup(block *hcl.Block) (rawGroup, hcl.Diagnostics) {
	content, rest, diags := block.Body.PartialContent(addressBlocks)
	group := rawGroup{Name: block.Labels[0], NameRange: block.LabelRanges[0], skipped: diags.HasErrors()}
	diags = append(diags, gohcl.DecodeBody(rest, nil, &group)...)
	for _, inner := range content.Blocks {
		if inner.Type == "group" {
			group.nested = append(group.nested, inner.DefRange)
			continue
		}
		var vip rawVIP
		diags = append(diags, d.decode(inner, &vip)...)
		group.VIPs = append(group.VIPs, vip)
	}
	return group, diags
}
