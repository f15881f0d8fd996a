package memory

import "context"

// Share is one use of an account. Its methods have only built-in types, so a package that cannot import this one can
// describe it with an interface.
type Share struct {
	account *Account
	use     Use
}

// For returns the share of a use.
func (a *Account) For(use Use) Share { return Share{a, use} }

// Reserve blocks until it has reserved between least and most bytes.
func (s Share) Reserve(least, most int) (granted int, release func()) {
	r, _ := s.account.Reserve(context.Background(), s.use, least, most) // fails only if the context ends
	return r.Bytes(), r.Release
}

// TryReserve is like Reserve, but returns 0 and nil instead of waiting.
func (s Share) TryReserve(least, most int) (granted int, release func()) {
	r, ok := s.account.ReserveUpTo(s.use, least, most)
	if !ok {
		return 0, nil
	}
	return r.Bytes(), r.Release
}

// Add calls Account.Add.
func (s Share) Add(n int) { s.account.Add(s.use, n) }

// Limit calls Account.Limit.
func (s Share) Limit() int { return s.account.Limit(s.use) }
