package auth

import "trine/internal/service/auth/oauth"

// Somewhere reports whether p may perform op on at least one resource of type t in a tenant. It is for deciding
// which actions to offer, and must not authorize a request: it assumes that every scope, and every regular
// expression other than the empty one, matches a name that no other rule denies.
func (s *Snapshot) Somewhere(p Principal, op Op, t Type, tenant string) bool {
	p.Addr = p.Addr.Unmap()
	if d, known := s.known(&p); !known || d.Allowed {
		return d.Allowed
	}
	if p.Delegated() && tenant != "" { // a backend can only be asked about one name
		return s.Enter(p, tenant)
	}
	need := Need{Resource{Type: t, Tenant: tenant}, op}
	for _, rules := range s.rulesFor(&p) {
		for _, r := range rules {
			anyName := *r
			anyName.Pattern = Pattern{Kind: Any}
			if r.Effect != Allow || !anyName.fits(&p, &need) {
				continue
			}
			if r.Pattern.Kind == Regexp && r.Pattern.Text != orNothing("") {
				return true
			}
			example := need
			example.Resource.Name = r.Pattern.Text
			if r.Pattern.Kind != Literal {
				example.Resource.Name += "\x00" // a name that no literal rule matches
			}
			if s.Decide(p, example).Allowed {
				return true
			}
		}
	}
	if scopeGrants(p.Token, need, func(granted oauth.Permission) bool { return p.Token.AllowsSome(granted, tenant) }) {
		return true
	}
	need.Resource.Name = "\x00"
	return s.Decide(p, need).Allowed
}
