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

// backendSessionPrefix satisfies sessionSyntax.
const (
	backendSessionPrefix  = "0."
	backendSessionPurpose = "backend session"
)

// backendSession is a session that began with an external backend. The client has it in encrypted form.
type backendSession struct {
	ID           string    `json:"id,omitempty"` // see NewSessionID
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
	s := backendSession{ID: g.NewSessionID(), User: p.User, Authn: Internal, Authz: Internal, Ends: g.SessionStart(p, now).Add(BackendSessionMax)}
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

func (s *backendSession) start() time.Time { return s.Ends.Add(-BackendSessionMax) }

// resumeBackendSession returns the principal of a session from NewSessionFor. Backends that can do so are asked
// whether the user still exists and has the same groups.
func (g *Gate) resumeBackendSession(ctx context.Context, token string, i socket.Info, now time.Time) (Principal, error) {
	var s backendSession
	if err := g.Unseal(ctx, backendSessionPurpose, strings.TrimPrefix(token, backendSessionPrefix), &s); err != nil {
		return Principal{}, err
	}
	at := slices.IndexFunc(g.chain.steps, func(x step) bool { return x.authn.name == s.Authn && x.authz.name == s.Authz })
	if at < 0 || !now.Before(s.Ends) || g.hasEnded(s.ID) || s.Authn == Internal && !g.isEnabledUser(s.User) {
		return Principal{}, ErrSessionEnded
	}
	p := Principal{User: s.User, Addr: Addr(i)}
	if s.Authn != Internal {
		p.CheckedBy = s.Authn
	}
	if err := g.Snapshot().checkSession(s.User, s.Authz, p.CheckedBy, s.start()); err != nil {
		return Principal{}, err
	}
	if s.RecheckAuthn && s.Authn != s.Authz {
		if _, err := g.recheck(ctx, g.chain.steps[at].authn, &s, now); err != nil {
			return Principal{}, err
		}
	}
	var err error
	if s.RecheckAuthz {
		p.Identity, err = g.recheck(ctx, g.chain.steps[at].authz, &s, now)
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

// logoutWaitMax limits how long a request waits until the other nodes know that its session has ended.
const logoutWaitMax = 2 * time.Second

// recheck returns the current identity of a session's user. If the user was removed or has other groups, it ends the
// user's sessions on all nodes, so that no node can go back to the earlier rights.
//
// While the backend is unavailable, recheck returns nil if the login is as recent as a cached result would be, and
// otherwise an error of the kind Unavailable.
func (g *Gate) recheck(ctx context.Context, from stepBackend, s *backendSession, now time.Time) (*Identity, error) {
	wait, ttl := loginWaitMax, defaultCacheTTL // a console sends too many requests to ask for each of them
	if from.cached {
		ttl = g.chain.ttl
	}
	b, recentLogin := g.backends[from.name], now.Sub(s.start()) < ttl
	if recentLogin || b.failing.Load() {
		wait = backendGrace
	}
	lookup, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	changed := func(id *Identity) bool {
		if from.name != s.Authz {
			return !slices.Equal(id.Tags, s.AuthnTags)
		}
		return !slices.Equal(id.Groups, s.Groups)
	}
	id, err := g.lookup(lookup, from.name, s.User, ttl)
	if err == nil && changed(id) { // the cached result may be older than the login
		b.forget(g.callKey("lookup", s.User))
		id, err = g.lookup(lookup, from.name, s.User, ttl)
		recentLogin = false
	}
	switch {
	case err == nil && !changed(id):
		return id, nil
	case err == nil || core.KindOf(err) == core.Denied:
		store, cancel := context.WithTimeout(ctx, logoutWaitMax)
		defer cancel()
		if err := g.storeLogouts(store, from.name+":"+foldName(s.User)); err != nil {
			g.log.Warn("failed to end a console session on the other nodes; they end it at their next check", "user", s.User, "err", err)
		}
		return nil, ErrSessionEnded
	case recentLogin:
		return nil, nil
	}
	return nil, &core.Error{Op: "check session", Name: s.User, Kind: core.Unavailable, Err: ErrBackendUnavailable}
}
