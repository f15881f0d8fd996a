package auth

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
)

// Identity is a user whose rights come from a [Backend]. It has no account, even if a local user has the same name:
// neither that user's tags, permissions and limits nor the access rules for the name apply. It is immutable once the
// gate has returned it.
type Identity struct {
	// Set by Authenticate and Lookup.
	Name    string   `json:"name"`
	Tags    []string `json:"tags,omitempty"`
	Groups  []string `json:"groups,omitempty"`
	Recheck bool     `json:"recheck,omitempty"` // Lookup reliably tells whether the user still exists
	Detail  string   `json:"-"`                 // what the backend has found, for operators

	// Set by Authorize.
	Grants     []VHostGrant `json:"grants,omitempty"`
	Rules      []Rule       `json:"rules,omitempty"` // their principals are ignored
	Authorizer Authorizer   `json:"-"`

	Backend string `json:"backend"` // set by the gate

	rules []*compiled
}

// VHostGrant is an identity's permission in a virtual host. In its patterns, {username} stands for the user's name.
type VHostGrant struct {
	VHost string `json:"vhost"` // Wildcard for all
	Permission
	TopicWrite string `json:"topic_write"` // routing keys on topic exchanges
	TopicRead  string `json:"topic_read"`
}

// Check returns an error if one of the patterns is invalid.
func (g VHostGrant) Check() error {
	if _, err := g.compile("user"); err != nil {
		return err
	}
	return (&Topic{Write: g.TopicWrite, Read: g.TopicRead}).compile("")
}

func (g VHostGrant) compile(user string) ([]*compiled, error) {
	name := strings.NewReplacer("{username}", regexp.QuoteMeta(user))
	p := Permission{name.Replace(g.Configure), name.Replace(g.Write), name.Replace(g.Read)}
	rules, err := rulesOf(identityRules, Grant{user, g.VHost, p})
	for _, r := range rules {
		r.localOnly, r.everyVHost = false, g.VHost == Wildcard
		r.topicKeys = g.TopicRead
		if r.Ops[0] == Write {
			r.topicKeys = g.TopicWrite
		}
	}
	return rules, err
}

// identityRules takes the place of a document's key in the rules of an identity.
const identityRules = "group"

func (id *Identity) compile() error {
	id.rules = nil
	for _, g := range id.Grants {
		rules, err := g.compile(id.Name)
		if err != nil {
			return err
		}
		id.rules = append(id.rules, rules...)
	}
	for _, r := range id.Rules {
		c, err := compile(identityRules, r)
		if err != nil {
			return err
		}
		id.rules = append(id.rules, c)
	}
	return nil
}

// UnmarshalJSON decodes an identity from another node. It has no Authorizer.
func (id *Identity) UnmarshalJSON(data []byte) error {
	type fields Identity
	if err := json.Unmarshal(data, (*fields)(id)); err != nil {
		return err
	}
	return id.compile()
}

// topic returns the routing keys of those grants that allow p to use an exchange, or nil for all keys.
func (id *Identity) topic(p Principal, vhost, exchange string) *Topic {
	if id.Authorizer != nil {
		return id.Authorizer.Topic(p, vhost, exchange)
	}
	keys := func(op Op) string {
		var patterns []string
		for _, r := range id.rules {
			if r.Effect == Allow && r.fits(&p, &Need{Resource{Exchange, vhost, exchange}, op}) {
				patterns = append(patterns, "(?:"+orNothing(r.topicKeys)+")")
			}
		}
		if len(patterns) == 0 || slices.Contains(patterns, "(?:.*)") { // without a grant, Decide has the last word
			return ".*"
		}
		return strings.Join(patterns, "|")
	}
	t := &Topic{User: id.Name, Tenant: vhost, Exchange: exchange, Write: keys(Write), Read: keys(Read)}
	if t.Write == ".*" && t.Read == ".*" {
		return nil
	}
	if t.compile("") != nil { // too long
		return &Topic{User: id.Name, Tenant: vhost, Exchange: exchange, write: noKey{}, read: noKey{}}
	}
	return t
}

type noKey struct{}

func (noKey) Match([]byte) bool       { return false }
func (noKey) MatchString(string) bool { return false }

// Local reports whether p has the rights of the local user with its name, and not those of a token or an identity.
func (p Principal) Local() bool { return p.Token == nil && p.Identity == nil }

// Authority returns the name of the backend that p's rights come from, or "" for a local user and a token.
func (p Principal) Authority() string {
	if p.Identity == nil {
		return ""
	}
	return p.Identity.Backend
}

// AuditBackend returns the value of audit.Record.Backend for p.
func (p Principal) AuditBackend() string {
	if p.Token != nil {
		return TokenBackend
	}
	return p.Authority()
}

// QualifiedName returns p's name, with the backend as a prefix if p has an identity. Use it as the key of state that
// a directory user must not share with a local user.
func (p Principal) QualifiedName() string {
	if p.Identity == nil {
		return p.User
	}
	if p.Delegated() { // unlike a directory, the backend may distinguish case
		return p.Identity.Backend + ":" + p.User
	}
	return p.Identity.Backend + ":" + strings.ToLower(p.User)
}

// rulesFor returns the rules that may apply to p: its own, and those for everyone.
func (s *Snapshot) rulesFor(p *Principal) [2][]*compiled {
	if p.Delegated() { // the backend knows nothing about Kafka and RocketMQ
		return [2][]*compiled{s.by[p.QualifiedName()], s.everyone}
	}
	if p.Identity != nil {
		return [2][]*compiled{p.Identity.rules, s.everyone}
	}
	return [2][]*compiled{s.by[p.User], s.everyone}
}
