package auth

import "slices"

// Explicit reports whether a need is allowed in its own right, and not merely implied by another operation, as
// Describe is by Write.
func (s *Snapshot) Explicit(p Principal, n Need) bool {
	d := s.Decide(p, n)
	if d.Why != ByRule {
		return d.Allowed
	}
	p.Addr = p.Addr.Unmap()
	grants := func(r *compiled) bool {
		return r.Effect == Allow && r.fits(&p, &n) && (len(r.Ops) == 0 || slices.Contains(r.Ops, n.Op))
	}
	return slices.ContainsFunc(s.rulesFor(&p)[0], grants) || slices.ContainsFunc(s.everyone, grants) ||
		n.Op == Describe && n.Resource.Tenant == "" && p.User != "" && s.accountOf(&p).monitors()
}
