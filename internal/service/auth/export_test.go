package auth

// Admits returns Denied if a principal that logged in earlier has no access now: its user was deleted or disabled, it
// may not connect from its address, or its token has expired.
func (s *Snapshot) Admits(p Principal) error { return s.comes(p) }

// HashingSlots returns the semaphore that limits how many passwords are hashed at a time.
func (g *Gate) HashingSlots() chan struct{} { return g.derives }
