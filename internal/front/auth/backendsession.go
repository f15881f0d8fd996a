package auth

import (
	"context"
	"slices"
	"strings"
	"time"

	"trine/internal/core"
	"trine/internal/front/socket"
)

// BackendSessionMax is how long a session lasts that an external backend has allowed. It is short, because the
// password is not stored and cannot be checked again.
const BackendSessionMax = time.Hour

// backendSessionPrefix satisfies sessionSyntax. Earlier releases read it as a session that has expired.
const (
	backendSessionPrefix  = "0."
	backendSessionPurpose = "backend session"
)

// backendSession is a session that began with an external backend. The client has it in encrypted form.
type backendSession struct {
	User         string    `json:"user"`
	Authn        string    `json:"authn"`
	Authz        string    `json:"authz"`
	RecheckAuthn bool      `json:"recheck_authn,omitempty"`
	RecheckAuthz bool      `json:"recheck_authz,omitempty"`
	Tags         []string  `json:"tags,omitempty"`
	Groups       []string  `json:"groups,omitempty"`
	Ends         time.Time `json:"ends"`
	AuthnTags    []string  `json:"authn_tags,omitempty"` // of Principal.Authn
}

// NewSessionFor returns the token and the lifetime of a session for a principal that has just logged in with a password.
func (g *Gate) NewSessionFor(ctx context.Context, p Principal, now time.Time) (string, time.Duration, error) {
	if p.CheckedBy == "" && p.Identity == nil {
		token, err := g.NewSession(ctx, p.User, now)
		return token, SessionMax, err
	}
	s := backendSession{User: p.User, Authn: Internal, Authz: Internal, Ends: now.Add(BackendSessionMax)}
	if p.CheckedBy != "" {
		s.Authn, s.RecheckAuthn = p.CheckedBy, p.recheck
	}
	if id := p.Identity; id != nil {
		s.Authz, s.RecheckAuthz, s.Tags, s.Groups = id.Backend, id.Recheck, id.Tags, id.Groups
	}
	if p.Authn != nil {
		s.AuthnTags = p.Authn.Tags
	}
	sealed, err := g.Seal(ctx, backendSessionPurpose, s)
	if len(sealed) > cookieBytesMax {
		return "", 0, failure("log in", p.User, core.Denied, "the user has too many groups for a session cookie")
	}
	return backendSessionPrefix + sealed, BackendSessionMax, err
}

// resumeBackendSession returns the principal of a session from NewSessionFor. Backends that can do so are asked
// whether the user still exists. The session continues with its original rights while they are unavailable.
func (g *Gate) resumeBackendSession(ctx context.Context, token string, i socket.Info, now time.Time) (Principal, error) {
	var s backendSession
	if err := g.Unseal(ctx, backendSessionPurpose, strings.TrimPrefix(token, backendSessionPrefix), &s); err != nil {
		return Principal{}, err
	}
	at := slices.IndexFunc(g.chain.steps, func(x step) bool { return x.authn.name == s.Authn && x.authz.name == s.Authz })
	if at < 0 || !now.Before(s.Ends) || s.Authn == Internal && !g.isEnabledUser(s.User) {
		return Principal{}, ErrSessionEnded
	}
	if s.RecheckAuthn && s.Authn != s.Authz {
		if id, err := g.recheck(ctx, g.chain.steps[at].authn, s.User); err != nil {
			return Principal{}, err
		} else if id != nil {
			s.AuthnTags = id.Tags
		}
	}
	p := Principal{User: s.User, Addr: Addr(i)}
	if s.Authn != Internal {
		p.CheckedBy = s.Authn
	}
	var err error
	if s.RecheckAuthz {
		p.Identity, err = g.recheck(ctx, g.chain.steps[at].authz, s.User)
	}
	if err == nil && s.Authz != Internal && p.Identity == nil {
		p.Identity = &Identity{Name: s.User, Tags: s.Tags, Groups: s.Groups}
		err = g.backends[s.Authz].authorize(p.Identity)
	}
	if err != nil {
		return Principal{}, err
	}
	if s.Authn != s.Authz && s.Authn != Internal {
		p.Authn = &Identity{Name: s.User, Tags: s.AuthnTags, Backend: s.Authn}
	}
	if s.Authn != s.Authz && s.Authz != Internal {
		p = g.withAuthnTags(p)
	}
	return p, g.Snapshot().comes(p)
}

func (g *Gate) isEnabledUser(name string) bool {
	a := g.Snapshot().users[name]
	return a != nil && !a.Disabled
}

// recheck returns a user's current identity, nil if the backend does not respond promptly, or ErrSessionEnded.
func (g *Gate) recheck(ctx context.Context, from stepBackend, user string) (*Identity, error) {
	wait, ttl := backendGrace, defaultCacheTTL // a console sends too many requests to ask for each of them
	if from.cached {
		ttl = g.chain.ttl
	}
	if g.backends[from.name].failing.Load() {
		wait = 0
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	id, err := g.lookup(ctx, from.name, user, ttl)
	switch {
	case err == nil:
		return id, nil
	case core.KindOf(err) == core.Denied:
		return nil, ErrSessionEnded
	}
	return nil, nil
}
