package auth

import (
	"context"
	"errors"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/service/auth/oauth"
)

// OAuth returns the verifier of OAuth tokens, or nil if token logins are disabled.
func (g *Gate) OAuth() *oauth.Verifier { return g.verifier }

// LoginToken verifies an OAuth token and returns its principal. It logs the reason for a refusal. The error is Denied
// for an invalid token, and Unavailable if the token cannot be verified at present.
//
// LoginToken may wait a few seconds for the provider's keys, so do not call it on the event loop or with a
// connection's lock held.
func (g *Gate) LoginToken(ctx context.Context, token string, i socket.Info) (Principal, error) {
	if g.verifier == nil {
		return Principal{}, failure("log in", "", core.Denied, "OAuth tokens are not accepted: --oauth-issuer is not set")
	}
	if err := g.waits("log in"); err != nil {
		return Principal{}, err
	}
	t, err := g.verifier.Verify(ctx, token)
	if err != nil {
		g.log.Info("OAuth token refused", "client", i.Remote, "reason", err)
		kind := core.Denied
		if errors.Is(err, oauth.ErrKeysUnavailable) {
			kind = core.Unavailable
		}
		return Principal{}, failure("log in", "", kind, err.Error())
	}
	p := Principal{User: t.Name, Addr: Addr(i), Token: t}
	if err := g.refuseBlocked(p); err != nil {
		g.log.Info("OAuth token refused", "client", i.Remote, "user", p.User, "reason", IsBlocked)
		return Principal{}, err
	}
	return p, nil
}

// accountOf returns the account that decides a principal's tags, or nil. A token or an identity has its own tags, and
// is unrelated to a local user with the same name.
func (s *Snapshot) accountOf(p *Principal) *account {
	if p.Token != nil {
		return &account{Tags: p.Token.Tags}
	}
	if p.Identity != nil {
		return &account{Tags: p.Identity.Tags}
	}
	a := s.users[p.User]
	if a != nil && p.Authn != nil && len(p.Authn.Tags) > 0 {
		return &account{Super: a.Super, Tags: mergeTags(p.Authn.Tags, a.Tags)}
	}
	return a
}

// AccountOf returns a principal's account. For a token or an identity, it has the name and the tags and nothing else.
// Use AccountOf instead of Account to find out what the caller of a request may do.
func (s *Snapshot) AccountOf(p Principal) (Account, bool) {
	if !p.Local() {
		return Account{Name: p.User, Tags: append([]string{}, s.accountOf(&p).Tags...)}, true
	}
	a, exists := s.Account(p.User)
	if exists && p.Authn != nil {
		a.Tags = mergeTags(p.Authn.Tags, a.Tags)
	}
	return a, exists
}

// AccountOf is [Snapshot.AccountOf] for the current snapshot.
func (g *Gate) AccountOf(p Principal) (Account, bool) { return g.Snapshot().AccountOf(p) }

// IsAdministrator reports whether a principal is a super user or has the administrator tag.
func (s *Snapshot) IsAdministrator(p Principal) bool {
	a := s.accountOf(&p)
	return a != nil && (a.Super || a.administers())
}

// scopeAllows reports whether a token's scopes allow a need. t may be nil.
func scopeAllows(t *oauth.Token, n Need) bool {
	return t != nil && scopeGrants(t, n, func(p oauth.Permission) bool { return t.Allows(p, n.Resource.Tenant, n.Resource.Name) })
}

// scopeGrants calls allows with the permissions that would satisfy a need. Scopes apply only to queues and exchanges
// in virtual hosts.
func scopeGrants(t *oauth.Token, n Need, allows func(oauth.Permission) bool) bool {
	r := n.Resource
	if t == nil || r.Tenant == "" || r.Type != Queue && r.Type != Exchange {
		return false
	}
	switch n.Op {
	case Create, Alter, Delete:
		return allows(oauth.Configure)
	case Write:
		return allows(oauth.Write)
	case Read:
		return allows(oauth.Read)
	case Describe:
		return allows(oauth.Configure) || allows(oauth.Write) || allows(oauth.Read)
	}
	return false
}

// TopicOf returns the routing keys that a principal may use with a topic exchange, or nil if they are not restricted.
// A token may use the keys in its scopes, or every key if an access rule allows it to use the exchange.
func (s *Snapshot) TopicOf(p Principal, tenant, exchange string) *Topic {
	if p.Identity != nil {
		return p.Identity.topic(p, tenant, exchange)
	}
	if p.Token == nil {
		return s.Topic(p.User, tenant, exchange)
	}
	keys := func(op Op, permission oauth.Permission) (_ keyMatcher, all bool) {
		if s.Decide(p, Need{Resource{Exchange, tenant, exchange}, op}).Why == ByRule {
			return anyKey{}, true
		}
		granted := p.Token.RoutingKeys(permission, tenant, exchange)
		return granted, granted.All()
	}
	t := &Topic{User: p.User, Tenant: tenant, Exchange: exchange}
	t.write, t.writesAll = keys(Write, oauth.Write)
	t.read, _ = keys(Read, oauth.Read)
	return t
}

// TopicOf is [Snapshot.TopicOf] for the current snapshot.
func (g *Gate) TopicOf(p Principal, tenant, exchange string) *Topic {
	return g.Snapshot().TopicOf(p, tenant, exchange)
}

// MayEnter reports whether a principal may use a tenant.
func (g *Gate) MayEnter(p Principal, tenant string) bool {
	return g.waits("enter") == nil && g.Snapshot().Enter(p, tenant)
}

// keyMatcher is a set of routing keys.
type keyMatcher interface {
	Match(key []byte) bool
	MatchString(key string) bool
}

type anyKey struct{}

func (anyKey) Match([]byte) bool       { return true }
func (anyKey) MatchString(string) bool { return true }
