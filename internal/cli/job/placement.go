package job

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Nomad accepts a system job that no client matches, and then stops all its agents. This file keeps the options from
// describing such a job.

const (
	poolAttribute = "node.pool"
	defaultPool   = "default"
	allPools      = "all"
)

// nodeAttributes are the node.* that Nomad's scheduler resolves (resolveTarget in its feasible.go). It lacks node.region.
var nodeAttributes = []string{"node.unique.name", "node.unique.id", "node.datacenter", "node.class", poolAttribute}

// Constraint is a constraint block of the job. Its attribute has no "${" and "}".
type Constraint struct{ Attribute, Operator, Value string }

// onlyLinux is the constraint that each job has.
var onlyLinux = Constraint{"attr.kernel.name", "=", "linux"}

// Conditions returns the values of -constraint that give this block, or nil if only a job file can.
func (c Constraint) Conditions() (conditions []string) {
	if c.Operator == "=" || c.Operator == "!=" {
		return []string{c.Attribute + c.Operator + c.Value}
	}
	var values []string
	for _, quoted := range alternative.FindAllString(strings.TrimSuffix(strings.TrimPrefix(c.Value, "^("), ")$"), -1) {
		value := escaped.ReplaceAllString(quoted, "$1")
		values = append(values, value)
		conditions = append(conditions, c.Attribute+"="+value)
	}
	if c != anyOf(c.Attribute, values) {
		return nil
	}
	return conditions
}

// anyOf returns the block that allows several values for an attribute. Nomad's set_contains_any would split a value at commas.
func anyOf(attribute string, values []string) Constraint {
	var quoted []string
	for _, value := range values {
		quoted = append(quoted, regexp.QuoteMeta(value))
	}
	return Constraint{attribute, "regexp", "^(" + strings.Join(quoted, "|") + ")$"}
}

var (
	constraintSyntax = regexp.MustCompile(`^((?:node|attr|meta)(?:\.[A-Za-z_][\w-]*)+) *(!?=) *([^= ].*)$`)
	poolSyntax       = regexp.MustCompile(`^[\w-]{1,128}$`)

	// These match one value in the expression of [anyOf], and an escaped character in that value.
	alternative = regexp.MustCompile(`(\\.|[^|])+`)
	escaped     = regexp.MustCompile(`\\(.)`)
)

// SetNodePool takes the name of a node pool, or "all".
func (o *Options) SetNodePool(name string) error {
	if !poolSyntax.MatchString(name) || o.nodePool != "" {
		return errors.New("name one node pool, or all; for several, repeat -constraint=node.pool=NAME instead")
	}
	o.nodePool = name
	return nil
}

// AddConstraint takes ATTRIBUTE=VALUE or ATTRIBUTE!=VALUE.
func (o *Options) AddConstraint(text string) error {
	found := constraintSyntax.FindStringSubmatch(strings.TrimSpace(text))
	if found == nil || strings.ContainsAny(text, `"'`) { // a value with quotes would match no client, and stop all agents
		return errors.New("write ATTRIBUTE=VALUE or ATTRIBUTE!=VALUE without quotes, with an attribute such as node.class, attr.cpu.arch or meta.edge")
	}
	if strings.HasPrefix(found[1], "node.") && !slices.Contains(nodeAttributes, found[1]) {
		return fmt.Errorf("%s is unknown to Nomad's constraints; use one of %s", found[1], strings.Join(nodeAttributes, ", "))
	}
	o.constraints = append(o.constraints, Constraint{found[1], found[2], found[3]})
	return nil
}

// CheckPlacement returns an error if the node pool and the constraints rule out every client.
func (o *Options) CheckPlacement() error {
	for _, c := range o.constraints {
		if c.Operator == "=" && !o.allows(c.Attribute, c.Value) {
			return fmt.Errorf("the constraints both require and exclude %s=%s", c.Attribute, c.Value)
		}
	}
	switch pool := cmp.Or(o.pool(), defaultPool); {
	case o.pool() != "" && o.nomad.Before(1, 6):
		return errors.New("node pools need Nomad 1.6 or later")
	case slices.Contains(o.oneOf(poolAttribute), allPools):
		return errors.New("no client has node.pool=all; use -node-pool=all instead")
	case pool != allPools && !o.allows(poolAttribute, pool):
		return fmt.Errorf("the job runs in the node pool %s, which the constraints exclude; use -node-pool=all", pool)
	}
	return nil
}

// oneOf returns the values that the constraints with "=" name for an attribute, in order.
func (o *Options) oneOf(attribute string) (values []string) {
	for _, c := range o.constraints {
		if c.Attribute == attribute && c.Operator == "=" {
			values = append(values, c.Value)
		}
	}
	slices.Sort(values)
	return slices.Compact(values)
}

func (o *Options) allows(attribute, value string) bool {
	values := o.oneOf(attribute)
	return (len(values) == 0 || slices.Contains(values, value)) && !slices.Contains(o.constraints, Constraint{attribute, "!=", value})
}

// pool returns the job's node_pool, or an empty string for Nomad's default. Nomad applies constraints only within that
// pool, so it must contain the pools that they name.
func (o *Options) pool() string {
	switch named := o.oneOf(poolAttribute); {
	case o.nodePool != "" || len(named) == 0:
		return o.nodePool
	case len(named) == 1:
		return named[0]
	}
	return allPools
}

// constraintBlocks joins the values for one attribute into one block, because a client must meet all blocks.
func (o *Options) constraintBlocks() (blocks []Constraint) {
	for _, c := range o.constraints {
		if values := o.oneOf(c.Attribute); c.Operator == "=" && len(values) > 1 {
			c = anyOf(c.Attribute, values)
		}
		if !slices.Contains(blocks, c) {
			blocks = append(blocks, c)
		}
	}
	return blocks
}
