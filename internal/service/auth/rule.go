package auth

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/service/auth/oauth"
	"trine/internal/util/pcre"
)

// Op is what somebody wants to do with a resource.
type Op string

// The operations.
const (
	Create          Op = "create"
	Alter           Op = "alter"
	Delete          Op = "delete"
	Describe        Op = "describe"
	Read            Op = "read"
	Write           Op = "write"
	Admin           Op = "admin"           // change users, rules and settings
	IdempotentWrite Op = "idempotentWrite" // number what is written
	ClusterAction   Op = "clusterAction"   // act as a member of the cluster
	DescribeConfigs Op = "describeConfigs"
	AlterConfigs    Op = "alterConfigs"
	CreateTokens    Op = "createTokens" // that log in for a user
	DescribeTokens  Op = "describeTokens"
)

var allOps = []Op{Create, Alter, Delete, Describe, Read, Write, Admin, IdempotentWrite,
	ClusterAction, DescribeConfigs, AlterConfigs, CreateTokens, DescribeTokens}

// Type is a kind of resource.
type Type string

// The types. A queue is a topic.
const (
	Tenant      Type = "tenant"
	Queue       Type = "queue"
	Exchange    Type = "exchange"
	Group       Type = "group"
	Transaction Type = "transaction"
	Cluster     Type = "cluster"
	User        Type = "user"
	Token       Type = "token"
)

var allTypes = []Type{Tenant, Queue, Exchange, Group, Transaction, Cluster, User, Token}

// Resource is one thing that something is done with. Tenant is empty under protocols
// that have none.
type Resource struct {
	Type   Type
	Tenant string
	Name   string
}

// Need is one of the things that a request needs.
type Need struct {
	Resource Resource
	Op       Op
}

// Principal is who speaks, and from where. User is empty where no name was given.
type Principal struct {
	User  string
	Addr  netip.Addr
	Shown bool // by a certificate that is trusted: rules alone decide, no account is needed

	// Token is set for a login with an OAuth token. Such a principal has no account, even if a local user has the
	// same name: only the token's scopes and the access rules for the name apply.
	Token *oauth.Token
	// Identity is set if an external backend provides the rights. Such a principal has no account either.
	Identity *Identity
	// CheckedBy names the external backend that has checked the password, if any.
	CheckedBy string
	// Authn is that backend's identity, if the rights come from elsewhere. Only its tags apply.
	Authn *Identity

	recheck bool // that backend can tell later whether the user still exists
}

// Effect says what follows where a rule fits.
type Effect string

// The effects.
const (
	Allow Effect = "allow"
	Deny  Effect = "deny"
)

// PatternKind says how a pattern is compared with a name.
type PatternKind string

// The kinds of pattern.
const (
	Any     PatternKind = "any"
	Literal PatternKind = "literal"
	Prefix  PatternKind = "prefix"
	Regexp  PatternKind = "regexp" // of permissions, which only allow; see package pcre
)

// Pattern is which names a rule is about.
type Pattern struct {
	Kind PatternKind `json:"kind"`
	Text string      `json:"text,omitempty"`
}

// Rule allows or denies. A field that is left empty narrows nothing, but for
// Principals and Tenant: those are named, or set to be all.
type Rule struct {
	Effect     Effect         `json:"effect"`
	Everyone   bool           `json:"everyone,omitempty"` // with those who give no name
	Principals []string       `json:"principals,omitempty"`
	Hosts      []netip.Prefix `json:"hosts,omitempty"`
	AnyTenant  bool           `json:"any_tenant,omitempty"`
	Tenant     string         `json:"tenant,omitempty"`
	Types      []Type         `json:"types,omitempty"`
	Pattern    Pattern        `json:"pattern"`
	Ops        []Op           `json:"ops,omitempty"`
}

// compiled is a rule as it is compared.
type compiled struct {
	Rule
	of string // the document that it stands in
	re *pcre.Regexp

	localOnly bool // part of a local user's permissions, which a token with the same name does not get

	// Of an identity's grants only.
	everyVHost bool
	topicKeys  string
}

// patternBytesMax bounds a pattern's text.
const patternBytesMax = 4096

// compile refuses a rule that says something that is not known: it might narrow.
func compile(of string, r Rule) (*compiled, error) {
	bad := func(format string, args ...any) error {
		return failure("parse access rule", of, core.Invalid, fmt.Sprintf(format, args...))
	}
	if r.Effect != Allow && r.Effect != Deny {
		return nil, bad("unknown effect %q (use allow or deny)", r.Effect)
	}
	for _, t := range r.Types {
		if !slices.Contains(allTypes, t) {
			return nil, bad("unknown resource type %q", t)
		}
	}
	for _, op := range r.Ops {
		if !slices.Contains(allOps, op) {
			return nil, bad("unknown operation %q", op)
		}
	}
	if len(r.Pattern.Text) > patternBytesMax {
		return nil, bad("pattern is too long: %d bytes (maximum %d)",
			len(r.Pattern.Text), patternBytesMax)
	}
	c := &compiled{Rule: r, of: of}
	switch r.Pattern.Kind {
	case Any, Literal, Prefix:
	case Regexp:
		re, err := pcre.CompileStored(r.Pattern.Text)
		if err != nil {
			return nil, &core.Error{Op: "parse access rule", Name: of, Kind: core.Invalid, Err: err}
		}
		c.re = re
	default:
		return nil, bad("unknown pattern type %q", r.Pattern.Kind)
	}
	return c, nil
}

// fits says whether the rule is about this need. Who allows something with a
// resource allows it to be described; who denies it denies only that.
func (c *compiled) fits(p *Principal, n *Need) bool {
	return c.appliesTo(p) && c.fitsTenant(n.Resource.Tenant) &&
		(len(c.Types) == 0 || slices.Contains(c.Types, n.Resource.Type)) &&
		(len(c.Ops) == 0 || slices.Contains(c.Ops, n.Op) || c.Effect == Allow && c.implies(n.Op)) &&
		c.fitsName(n.Resource.Name)
}

// implies says whether what is allowed cannot be done without op.
func (c *compiled) implies(op Op) bool {
	return op == Describe && slices.ContainsFunc(c.Ops, impliesDescribe) ||
		op == DescribeConfigs && slices.Contains(c.Ops, AlterConfigs)
}

func impliesDescribe(op Op) bool {
	return op == Read || op == Write || op == Delete || op == Alter
}

// appliesTo reports whether a rule for the principal's name applies to this login.
func (c *compiled) appliesTo(p *Principal) bool {
	return c.fitsHost(p.Addr) && !(c.localOnly && !p.Local())
}

func (c *compiled) fitsTenant(tenant string) bool {
	return c.AnyTenant || c.Tenant == tenant || c.everyVHost && tenant != ""
}

func (c *compiled) fitsHost(a netip.Addr) bool {
	if c.Effect == Deny {
		return len(c.Hosts) == 0 || contains(c.Hosts, ClientIP(a))
	}
	return len(c.Hosts) == 0 || admits(c.Hosts, a)
}

func contains(hosts []netip.Prefix, a netip.Addr) bool {
	return slices.ContainsFunc(hosts, func(h netip.Prefix) bool { return h.Contains(a) })
}

func (c *compiled) fitsName(name string) bool {
	switch c.Pattern.Kind {
	case Any:
		return true
	case Literal:
		return name == c.Pattern.Text
	case Prefix:
		return strings.HasPrefix(name, c.Pattern.Text)
	}
	return c.re.MatchString(name)
}
