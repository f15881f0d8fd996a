package auth

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"time"

	"trine/internal/core"
	"trine/internal/front/events"
	"trine/internal/front/socket"
)

const (
	// loginWaitMax ends a login before the deadline of its connection's handshake.
	loginWaitMax = 8 * time.Second
	// backendGrace is how long a client that can do without a backend's answer waits for it.
	backendGrace = 500 * time.Millisecond

	directoryNameBytesMax = 256
	credentialBytesMax    = 8 << 10 // of a username or a password, either of which can be a token
)

const invalidCredentials = "invalid username or password"

// HasBackends reports whether passwords must be checked with Authenticate, because external backends are configured.
func (g *Gate) HasBackends() bool { return len(g.backends) > 0 }

// UsesBackend reports whether the chain includes an external backend.
func (g *Gate) UsesBackend(name string) bool { return g.backends[name] != nil }

// Authenticate checks credentials with the backends in the order of the chain. The error is Denied if all of them
// refuse them, and otherwise Unavailable. Clients may see it: the backends' reasons are only logged.
//
// Authenticate may wait for several seconds, so do not call it on an event loop or with a connection's lock held.
func (g *Gate) Authenticate(ctx context.Context, c Credentials, i socket.Info) (Principal, error) {
	if err := g.waits("log in"); err != nil {
		return Principal{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, loginWaitMax)
	defer cancel()
	a := &attempt{gate: g, Credentials: c, info: i}
	users := g.Snapshot().users
	p, err := a.run(ctx)
	if core.KindOf(err) == core.Denied && syncMetadata(ctx, g.cluster, loginSyncMax) == nil &&
		g.Snapshot().users[c.User] != users[c.User] { // the user may just have been created or changed
		a = &attempt{gate: g, Credentials: c, info: i}
		p, err = a.run(ctx)
	}
	if err != nil {
		for _, r := range a.results {
			g.log.Info("login refused by a backend", "client", i.Remote, "user", fmt.Sprintf("%.256s", c.User),
				"backend", r.Backend, "reason", r.Detail)
		}
	}
	return p, err
}

// BackendResult is what one entry of auth_backends has said about a login.
type BackendResult struct {
	Backend string `json:"backend"`
	Result  string `json:"result"` // accepted, refused or unavailable
	Detail  string `json:"detail,omitempty"`
}

// ExplainLogin is like Authenticate, but does not use cached results, and also returns what each backend has said.
// Only administrators may see that.
func (g *Gate) ExplainLogin(ctx context.Context, c Credentials, i socket.Info) (Principal, []BackendResult, error) {
	if err := g.waits("log in"); err != nil {
		return Principal{}, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, loginWaitMax)
	defer cancel()
	a := &attempt{gate: g, Credentials: c, info: i, uncached: true}
	p, err := a.run(ctx)
	return p, a.results, err
}

// attempt is one login's pass through the chain.
type attempt struct {
	Credentials
	gate     *Gate
	info     socket.Info
	uncached bool

	isLocalUser bool // the password or the certificate is that of the local user
	results     []BackendResult
}

func (a *attempt) run(ctx context.Context) (Principal, error) {
	g := a.gate
	if !a.Certificate {
		a.User = cmp.Or(a.User, UnnamedUser)
	}
	local := g.Snapshot().users[a.User]
	a.isLocalUser = local != nil && (a.Certificate || g.right(a.User, a.Password, local))
	steps := g.chain.steps
	if len(steps) == 0 {
		steps = []step{{stepBackend{name: Internal}, stepBackend{name: Internal}}}
	}
	if a.isLocalUser && g.chain.AcceptsLocalUsers() { // earlier backends have precedence only if they respond promptly
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, backendGrace)
		defer cancel()
	}
	err := failure("log in", a.User, core.Denied, invalidCredentials)
	for _, s := range steps {
		p, detail, stepErr := a.try(ctx, s)
		switch {
		case stepErr == nil:
			if err = g.Snapshot().comes(p); err != nil {
				a.results = append(a.results, BackendResult{s.String(), "refused", events.Why(err)})
				return Principal{}, err
			}
			a.results = append(a.results, BackendResult{s.String(), "accepted", detail})
			return p, nil
		case core.KindOf(stepErr) == core.Denied:
			a.results = append(a.results, BackendResult{s.String(), "refused", events.Why(stepErr)})
		default:
			a.results = append(a.results, BackendResult{s.String(), "unavailable", stepErr.Error()})
			err = &core.Error{Op: "log in", Name: a.User, Kind: core.Unavailable, Err: ErrBackendUnavailable}
		}
	}
	if local == nil && !a.Certificate { // the duration of a refusal must not reveal which local users exist
		g.right(a.User, a.Password, nil)
	}
	return Principal{}, a.withBlockReason(err, steps)
}

// withBlockReason tells operators if a block has contributed to a refusal. The client must not learn that, because it
// has not proved its identity.
func (a *attempt) withBlockReason(err error, steps []step) error {
	blocked := func(s step) bool { return a.gate.Blocked(s.authz.name, a.User) }
	first := slices.IndexFunc(steps, blocked)
	if first < 0 || core.KindOf(err) != core.Denied {
		return err
	}
	reason := string(IsBlocked)
	if slices.ContainsFunc(steps, func(s step) bool { return !blocked(s) }) {
		reason += " in the backend " + steps[first].authz.name + ", and no other backend accepts the credentials"
	}
	return events.WithPrivateReason(err, a.User, reason)
}

// try applies one step. detail describes what its backends have found.
func (a *attempt) try(ctx context.Context, s step) (p Principal, detail string, err error) {
	p = Principal{User: a.User, Addr: Addr(a.info)}
	local := a.gate.Snapshot().users[a.User]
	switch {
	case a.gate.Blocked(s.authz.name, a.User): // without waiting for a backend, which may be down
		return p, "", Refusal(string(IsBlocked))
	case s.authn.name != Internal:
		if p.Identity, err = a.authenticate(ctx, s.authn); err != nil {
			return p, "", err
		}
		p.CheckedBy, p.recheck, detail = s.authn.name, p.Identity.Recheck, p.Identity.Detail
	case local == nil:
		return p, "", Refusal(string(NoUser))
	case !a.isLocalUser:
		return p, "", Refusal("wrong password")
	case local.Disabled && s.authz.name != Internal: // the caller checks that only for local permissions
		return p, "", Refusal(string(IsDisabled))
	}
	if s.authz.name == s.authn.name {
		return p, detail, nil
	}
	p.Authn, p.Identity = p.Identity, nil
	switch {
	case s.authz.name == Internal && local == nil:
		return p, "", Refusal("the user is authenticated, but there is no local user with this name to provide the permissions")
	case s.authz.name == Internal:
		return p, detail, nil
	case a.gate.backends[s.authz.name].RelaysCredentials:
		p.Identity, err = a.authenticate(ctx, s.authz)
	default:
		p.Identity, err = a.gate.lookup(ctx, s.authz.name, a.User, a.ttl(s.authz))
	}
	if err != nil {
		return p, "", err
	}
	return a.gate.withAuthnTags(p), p.Identity.Detail, nil
}

// withAuthnTags returns p with the tags of the other backend, which has authenticated the user, added to its identity.
// They are those of p.Authn, or else those of the local user.
func (g *Gate) withAuthnTags(p Principal) Principal {
	var tags []string
	if p.Authn != nil {
		tags = p.Authn.Tags
	} else if local := g.Snapshot().users[p.User]; local != nil {
		tags = local.Tags
	}
	id := *p.Identity // logins share the original
	if b := g.backends[id.Backend]; b.RelaysCredentials {
		id.Tags = tags
		b.Backend.Authorize(&id) // its requests contain the tags
	} else {
		id.Tags = mergeTags(tags, id.Tags)
	}
	p.Identity = &id
	return p
}

// mergeTags returns a new list with the tags of first, followed by the other tags of second.
func mergeTags(first, second []string) []string {
	all := append([]string{}, first...)
	for _, tag := range second {
		if !slices.Contains(all, tag) {
			all = append(all, tag)
		}
	}
	return all
}

func (a *attempt) ttl(b stepBackend) time.Duration {
	if !b.cached || a.uncached {
		return 0
	}
	return a.gate.chain.ttl
}

func (a *attempt) authenticate(ctx context.Context, from stepBackend) (*Identity, error) {
	b, c := a.gate.backends[from.name], a.Credentials
	if err := b.checkForm(c); err != nil {
		return nil, err
	}
	if c.Certificate && !b.RelaysCredentials {
		return a.gate.lookup(ctx, from.name, c.User, a.ttl(from))
	}
	if !b.UsesClientID {
		c.VHost, c.ClientID = "", ""
	}
	key := a.gate.callKey("authenticate", c.User, c.Password, strconv.FormatBool(c.Certificate), c.VHost, c.ClientID)
	return b.get(ctx, key, a.ttl(from), func(ctx context.Context) (*Identity, error) { return b.Backend.Authenticate(ctx, c) })
}

// checkForm refuses the credentials that the backend must not be asked about.
func (o *BackendOptions) checkForm(c Credentials) error {
	switch noPassword := c.Password == "" && !c.Certificate; {
	case c.Certificate && (c.User == "" || c.User == UnnamedUser):
		return Refusal("the certificate has no name in the field that --login-from selects")
	case max(len(c.User), len(c.Password)) > credentialBytesMax, len(c.User) > directoryNameBytesMax && !o.RelaysCredentials:
		return Refusal("the username or the password is too long")
	case noPassword && c.ClientID != "": // RabbitMQ never asks about that, so a service may mistake it for a certificate
		return Refusal("the MQTT client has sent no password")
	case (noPassword || c.User == UnnamedUser) && !o.RelaysCredentials: // a directory would accept it as an anonymous bind
		return Refusal("the username or the password is empty")
	}
	return nil
}

func (g *Gate) lookup(ctx context.Context, backend, user string, ttl time.Duration) (*Identity, error) {
	b := g.backends[backend]
	return b.get(ctx, g.callKey("lookup", user), ttl, func(ctx context.Context) (*Identity, error) { return b.Backend.Lookup(ctx, user) })
}

func (g *Gate) callKey(arguments ...string) (key callKey) {
	h := hmac.New(sha256.New, g.secret[:])
	fmt.Fprintf(h, "%q", arguments)
	h.Sum(key[:0])
	return key
}

// useChain prepares the calls to the external backends of a chain.
func (g *Gate) useChain(c Chain) error {
	g.chain = c
	for _, name := range c.Names() {
		if c.Backends[name].Backend == nil {
			return failure("open authentication backend", name, core.Invalid, "it is not configured")
		}
		if g.backends == nil {
			g.backends = map[string]*backendCache{}
		}
		g.backends[name] = newBackendCache(name, c.Backends[name], g.log)
	}
	return nil
}

// admitLocalPassword completes the login of a client that has proved that it knows a local user's password.
func (g *Gate) admitLocalPassword(s *Snapshot, p Principal) error {
	if !g.chain.AcceptsLocalUsers() {
		return failure("log in", p.User, core.Denied, "local passwords are disabled, because auth_backends does not include internal")
	}
	return s.comes(p)
}

// usesLocalPermissions reports whether any login can get the permissions of a local user.
func (g *Gate) usesLocalPermissions() bool {
	return len(g.chain.steps) == 0 || g.chain.Authorizes(Internal)
}
