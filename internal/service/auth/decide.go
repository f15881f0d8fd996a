package auth

import (
	"net/netip"
	"slices"

	"trine/internal/core"
)

// Snapshot is all that a decision rests on, at one moment. It is immutable; the same
// Snapshot gives the same decisions.
type Snapshot struct {
	users     map[string]*account
	by        map[string][]*compiled // rules that name a principal
	everyone  []*compiled
	unread    []string       // documents that cannot be read, in order
	near      []string       // users who may come from this machine only
	anonymous []netip.Prefix // from where those may come who give no name
	likeGuest bool           // Options.AnonymousLikeGuest
	grants    []Grant        // permissions, by tenant and user
	orphans   []Grant        // of users who do not exist
	topics    map[string]*Topic

	orphanedTopics []Topic           // of users who do not exist
	ids            map[string]string // by user

	revocations

	clock    func() core.Now
	hashCost HashCost

	acceptsTokens bool // OAuth is enabled
}

// Reason says why something is allowed or denied.
type Reason string

// The reasons.
const (
	IsSuper     Reason = "user is a superuser"
	Administers Reason = "user is an administrator"
	Monitors    Reason = "monitoring users have read-only access"
	ByRule      Reason = "allowed by an access rule"
	ByScope     Reason = "allowed by a scope of the OAuth token"
	Expired     Reason = "OAuth token has expired"
	IsNear      Reason = "anonymous access is allowed from this address"
	NoUser      Reason = "user not found"
	IsDisabled  Reason = "user is disabled"
	NotNear     Reason = "user may connect from localhost only"
	Unreadable  Reason = "access rules cannot be read"
	DeniedBy    Reason = "denied by an access rule"
	NothingSaid Reason = "no access rule allows this operation"
)

// Decision is the answer to one need.
type Decision struct {
	Allowed bool
	Why     Reason
	Rule    string // the document of the rule that decided

	err error // why a Decider has not decided
}

// Decide answers one need: deny overrides allow, and what nobody allows is denied.
func (s *Snapshot) Decide(p Principal, n Need) Decision {
	p.Addr = p.Addr.Unmap()
	if d, known := s.known(&p); !known || d.Allowed {
		return d
	}
	if n.Resource.Tenant == "" && p.User != "" && s.accountOf(&p).administers() {
		return Decision{Allowed: true, Why: Administers}
	}
	if len(s.unread) > 0 {
		return Decision{Why: Unreadable, Rule: s.unread[0]}
	}
	allowed := ""
	for _, rules := range s.rulesFor(&p) {
		for _, r := range rules {
			if !r.fits(&p, &n) {
				continue
			}
			if r.Effect == Deny {
				return Decision{Why: DeniedBy, Rule: r.of}
			}
			if allowed == "" {
				allowed = r.of
			}
		}
	}
	switch {
	case allowed != "":
		return Decision{Allowed: true, Why: ByRule, Rule: allowed}
	case p.Identity != nil && p.Identity.Authorizer != nil && n.Resource.Tenant != "":
		return p.Identity.Authorizer.Decide(p, n)
	case scopeAllows(p.Token, n):
		return Decision{Allowed: true, Why: ByScope}
	case n.Resource.Tenant == "" && (n.Op == Describe || n.Op == DescribeConfigs) && p.User != "" &&
		s.accountOf(&p).monitors():
		return Decision{Allowed: true, Why: Monitors}
	case p.User == "" && s.mayBeAnonymous(p.Addr) && n.Op != ClusterAction && n.Op != Admin:
		return Decision{Allowed: true, Why: IsNear}
	}
	return Decision{Why: NothingSaid}
}

// known decides what rests on the principal alone: known false is a denial.
func (s *Snapshot) known(p *Principal) (d Decision, known bool) {
	if p.Token != nil && p.Token.Expired(TokenTime(s.clock())) {
		return Decision{Why: Expired}, false
	}
	if len(s.blocked) > 0 && s.Blocked(p.AuditBackend(), p.User) {
		return Decision{Why: IsBlocked}, false
	}
	if p.User == "" || p.Token != nil {
		return Decision{}, true
	}
	if id := p.Identity; id != nil {
		if !p.Addr.IsLoopback() && slices.ContainsFunc(s.near, func(name string) bool { return NameMatches(name, id.Backend, p.User) }) {
			return Decision{Why: NotNear}, false
		}
		return Decision{}, true
	}
	u := s.users[p.User]
	switch {
	case u == nil && !p.Shown:
		return Decision{Why: NoUser}, false
	case u != nil && u.Disabled:
		return Decision{Why: IsDisabled}, false
	case slices.Contains(s.near, p.User) && !p.Addr.IsLoopback():
		return Decision{Why: NotNear}, false
	case u != nil && u.Super:
		return Decision{Allowed: true, Why: IsSuper}, true
	}
	return Decision{}, true
}

func (s *Snapshot) mayBeAnonymous(a netip.Addr) bool {
	if s.likeGuest {
		if _, known := s.known(&Principal{User: guestName, Addr: a}); !known {
			return false
		}
	}
	return admits(s.anonymous, a)
}

// Free says that who gives no name may do there whatever Decide does not keep back from
// everybody of that kind: no rule is about him.
func (s *Snapshot) Free(p Principal) bool {
	return p.User == "" && s.mayBeAnonymous(p.Addr.Unmap()) && len(s.unread)+len(s.everyone)+
		len(s.by[""]) == 0
}

// Anywhere says whether a principal may do op with any resource of a type, where there
// are no tenants: some rule allows it, and none denies all that this one allows.
func (s *Snapshot) Anywhere(p Principal, op Op, t Type) bool {
	p.Addr = p.Addr.Unmap()
	for _, rules := range s.rulesFor(&p) {
		for _, r := range rules {
			n := Need{Resource{Type: t, Name: r.Pattern.Text}, op}
			if r.Pattern.Kind == Prefix {
				n.Resource.Name += "\x00" // some longer name, which no rule is about by itself
			}
			if r.Effect == Allow && r.fits(&p, &n) && s.Decide(p, n).Allowed {
				return true
			}
		}
	}
	return s.Decide(p, Need{Resource{Type: t}, op}).Allowed
}

// Check asks for all that a request needs: nil, or a [Denial] for the first that may not
// be. For a delegated principal, the error can also be a [Pending] or wrap ErrUndecided.
func (s *Snapshot) Check(p Principal, needs ...Need) error {
	for _, n := range needs {
		if d := s.Denial(p, n); d != nil {
			if d.err != nil {
				return d.err
			}
			return d
		}
	}
	return nil
}

// Enter says whether a principal may use a tenant at all: a super user, or one whom
// some rule or scope allows something there and none denies to describe it.
func (s *Snapshot) Enter(p Principal, tenant string) bool {
	p.Addr = p.Addr.Unmap()
	whole := Need{Resource{Type: Tenant, Tenant: tenant, Name: tenant}, Describe}
	d := s.Decide(p, whole)
	if d.Allowed || d.Why != NothingSaid {
		return d.Allowed
	}
	for _, rules := range s.rulesFor(&p) {
		for _, r := range rules {
			if r.Effect == Allow && r.fitsTenant(tenant) && r.appliesTo(&p) {
				return true
			}
		}
	}
	return p.Token != nil && p.Token.AllowsVHost(tenant)
}
