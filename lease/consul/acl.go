package consul

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/consul-vip/consul-vip/lease/kv"
)

var (
	// ErrUnknownToken means that the ACL token does not exist in Consul.
	ErrUnknownToken = errors.New("the ACL token is not known to Consul")
	// errNoAuthorize comes from an older Consul, or from a proxy that passes only some requests.
	errNoAuthorize = errors.New("this Consul does not report the ACL token's permissions")
	errNoServer    = errors.New("no server confirms that the ACL token lacks permissions")
)

// maxQuestions is the most permissions that Consul answers for in one request.
const maxQuestions = 64

// Permission is something that the ACL token has to allow, in the terms of Consul's authorization endpoint. A service name that
// ends with * stands for all services with that prefix, because only a rule for a prefix matches a name with *.
type Permission struct{ Resource, Access, Segment string }

// HoldLocks returns the permissions to hold the locks below a prefix on a node, whose name is empty while it is unknown. Only an agent
// with a checkTTL registers its service.
func HoldLocks(prefix, node, service string, checkTTL time.Duration) []Permission {
	permissions := []Permission{
		{"key", "write", kv.NewKeys(prefix).Folder()},
		{"session", "read", ""},
		{"session", "write", node},
		{"agent", "read", node},
	}
	if checkTTL > 0 {
		permissions = append(permissions, Permission{"service", "write", service})
	}
	return permissions
}

// ReadServices returns the permissions to read services.
func ReadServices(names []string) (permissions []Permission) {
	for _, name := range names {
		permissions = append(permissions, Permission{"service", "read", name})
	}
	return permissions
}

// question is a Permission in a request to Consul's authorization endpoint.
type question struct {
	Permission
	tenancy
}

// Lacking returns which of the given permissions the token does not have. The result is empty if ACLs are off. The local agent
// answers, and a client agent caches policies for up to 30 s. The error is ErrUnknownToken for a token that does not exist.
func (c *Client) Lacking(ctx context.Context, permissions []Permission) ([]Permission, error) {
	lacking, err := c.denies(ctx, permissions)
	if len(lacking) == 0 {
		return nil, err
	}
	// An agent that reaches no server denies everything (acl.down_policy), so a denial counts only after a
	// server has answered.
	once, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	if _, _, err := c.api.ACL().TokenReadSelf(query(once)); err != nil && HTTPStatus(err)/100 != 4 {
		return nil, fmt.Errorf("%w: %w", errNoServer, err)
	}
	return c.denies(ctx, c.forLocalNode(ctx, lacking))
}

// refusedNode finds the node's name in the refusal of a Consul agent to describe itself.
var refusedNode = regexp.MustCompile(`'agent:read' on "([^"]{1,255})"`)

// forLocalNode fills in the local node's name where a permission was listed before that name was known. With an empty name, the
// request would ask for access to all nodes, and report a sufficient token as lacking.
func (c *Client) forLocalNode(ctx context.Context, permissions []Permission) []Permission {
	unnamed := func(p Permission) bool {
		return p == Permission{"agent", "read", ""} || p == Permission{"session", "write", ""}
	}
	if !slices.ContainsFunc(permissions, unnamed) {
		return permissions
	}
	agent, err := c.Agent(ctx)
	if match := refusedNode.FindStringSubmatch(Plain(err)); match != nil {
		agent.NodeName = match[1]
	}
	for i, p := range permissions {
		if unnamed(p) {
			permissions[i].Segment = agent.NodeName
		}
	}
	return permissions
}

// anonymousAccessor identifies the token that Consul uses for a request without one.
const anonymousAccessor = "00000000-0000-0000-0000-000000000002"

// anonymous reports whether requests carry no token, and the local agent has no default token for them.
func (c *Client) anonymous(ctx context.Context) bool {
	if !c.noToken || (c.tokenFile != nil && c.tokenFile.current() != "") {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	self, _, err := c.api.ACL().TokenReadSelf(query(ctx))
	return err != nil || self.AccessorID == anonymousAccessor
}

// denies returns which of the given permissions the local agent denies.
func (c *Client) denies(ctx context.Context, permissions []Permission) (denied []Permission, err error) {
	for some := range slices.Chunk(permissions, maxQuestions) {
		more, err := c.authorize(ctx, some)
		if err != nil {
			return nil, err
		}
		denied = append(denied, more...)
	}
	return denied, nil
}

// authorize returns which of at most maxQuestions permissions the local agent denies. It sends one request.
func (c *Client) authorize(ctx context.Context, permissions []Permission) ([]Permission, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	ctx, free, err := c.writer.slot(ctx)
	if err != nil {
		return nil, fmt.Errorf("checking the token's permissions: %w", err)
	}
	defer free()
	var (
		asked   []question
		answers []struct{ Allow bool }
	)
	for _, p := range permissions {
		asked = append(asked, question{p, c.tenancy})
	}
	_, err = c.api.Raw().Write(authorizePath, asked, &answers, write(ctx))
	switch {
	case err != nil:
		return nil, c.explainFailure(ctx, err)
	case len(answers) != len(permissions):
		return nil, errNoAuthorize
	}
	var lacking []Permission
	for i, p := range permissions {
		if !answers[i].Allow {
			lacking = append(lacking, p)
		}
	}
	return lacking, nil
}

// explainFailure interprets an error of the authorization endpoint. It returns nil if ACLs are off.
func (c *Client) explainFailure(ctx context.Context, err error) error {
	switch HTTPStatus(err) {
	case http.StatusUnauthorized:
		return nil
	case http.StatusForbidden:
		// Every valid token may read itself, so a second refusal means that the token does not exist.
		if _, _, err := c.api.ACL().TokenReadSelf(query(ctx)); HTTPStatus(err) == http.StatusForbidden {
			return ErrUnknownToken
		}
		return errNoAuthorize
	case http.StatusNotFound, http.StatusMethodNotAllowed:
		return errNoAuthorize
	}
	return fmt.Errorf("checking the token's permissions: %w", err)
}

// Rule returns the rule of an ACL policy that grants the permission, in HCL. It is empty for the session of a node whose name
// is unknown, because that rule would advise the operator to allow writing the sessions of all nodes.
func (p Permission) Rule() string {
	kind := p.Resource
	name := p.Segment
	switch {
	case p == Permission{"session", "write", ""}:
		return ""
	case kind == "service" && strings.HasSuffix(name, "*"):
		kind = "service_prefix"
		name = strings.TrimSuffix(name, "*")
	case kind == "key", name == "":
		kind += "_prefix"
	}
	// Consul reads HCL 1, which has Go's escapes, but does not decode them between "${" and "}". So the "$" of "${" is escaped
	// too.
	quoted := strings.ReplaceAll(strconv.Quote(name), "${", `\u0024{`)
	return fmt.Sprintf("%s %s { policy = %q }", kind, quoted, p.Access)
}

// Rules returns a log message for each rule that the token's policy lacks. The
// rule is part of the message, because the log would escape its quotes in a field.
func Rules(lacking []Permission) (messages []string) {
	for _, p := range lacking {
		if rule := p.Rule(); rule != "" {
			messages = append(messages, "missing ACL permission: "+rule)
		}
	}
	return messages
}

// MayLackPermission reports whether a missing permission may be the reason for
// err.
func MayLackPermission(err error) bool {
	return errors.Is(err, ErrConflict) || errors.Is(err, ErrFiltered) || HTTPStatus(err) == http.StatusForbidden
}
