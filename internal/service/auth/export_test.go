package auth

// Admits returns Denied if a principal that logged in earlier has no access now: its user was deleted or disabled, it
// may not connect from its address, or its token has expired.
func (s *Snapshot) Admits(p Principal) error { return s.comes(p) }
