package auth

import (
	"crypto/hmac"
	"crypto/sha256"
	"crypto/sha512"
	"hash"
	"slices"
	"strings"

	"trine/internal/core"
)

// Credential is what somebody has made of a password for one mechanism of Mechanisms:
// the password itself is not known here.
type Credential struct {
	Mechanism  string
	Iterations int
	Salt       []byte
	Salted     []byte // the password, salted so many times; nil: the mechanism is taken away
}

// kept gives where a mechanism's keys stand, and its hash.
func (a *account) kept(mechanism string) (**keys, func() hash.Hash) {
	if mechanism == Mechanisms[0] {
		return &a.SHA256, sha256.New
	}
	return &a.SHA512, sha512.New
}

// Iterations says how often a user's password is hashed for a mechanism, 0: it has none.
func (s *Snapshot) Iterations(user, mechanism string) int {
	a := s.users[user]
	if a == nil {
		return 0
	}
	if k, _ := a.kept(mechanism); *k != nil {
		return (*k).Iterations
	}
	return 0
}

// Credit gives the changes that set or take away what a user logs in with, and make or
// remove a user of whom nothing else is known.
func (s *Snapshot) Credit(user string, cs ...Credential) ([]core.Change, error) {
	var next account
	old := s.users[user]
	if old != nil {
		next = *old
	}
	next.V = userVersion
	for _, c := range cs {
		if user == "" || !slices.Contains(Mechanisms, c.Mechanism) {
			return nil, failure("set credential", user, core.Invalid, "a username and a supported SCRAM mechanism are required")
		}
		if to, _ := next.kept(c.Mechanism); c.Salted == nil && *to == nil {
			return nil, failure("remove credential", user, core.NotExist, "")
		}
		next.credit(c)
	}
	known := next.hasPassword() || next.Super ||
		len(next.Tags) > 0 || len(next.Limits) > 0 ||
		len(s.RemoveUsers(user)) > 1 // something else is said of it
	if !known {
		return []core.Change{RemoveUser(user)}, nil
	}
	return []core.Change{{Key: userPrefix + user, Value: encode(next)}}, nil
}

func (a *account) credit(c Credential) {
	to, sum := a.kept(c.Mechanism)
	*to = nil
	if c.Mechanism == Mechanisms[0] {
		a.Hash, a.Signing = nil, nil // they were of the same password
	}
	if c.Salted != nil {
		stored := sum()
		stored.Write(mac(sum, c.Salted, "Client Key"))
		*to = &keys{Salt: c.Salt, Iterations: c.Iterations, Stored: stored.Sum(nil),
			Server: mac(sum, c.Salted, "Server Key")}
	}
}

func mac(sum func() hash.Hash, key []byte, text string) []byte {
	h := hmac.New(sum, key)
	h.Write([]byte(text))
	return h.Sum(nil)
}

// Named is a rule and the id of the document that it stands in.
type Named struct {
	ID string
	Rule
}

// Rules are the rules in documents whose ids begin with prefix, in order of these.
func (s *Snapshot) Rules(prefix string) []Named {
	seen := map[*compiled]bool{}
	var all []Named
	take := func(rules []*compiled) {
		for _, r := range rules {
			if id := strings.TrimPrefix(r.of, rulePrefix); strings.HasPrefix(id, prefix) && !seen[r] {
				seen[r] = true
				all = append(all, Named{id, r.Rule})
			}
		}
	}
	take(s.everyone)
	for _, rules := range s.by {
		take(rules)
	}
	slices.SortStableFunc(all, func(a, b Named) int { return strings.Compare(a.ID, b.ID) })
	return all
}

// unruled gives the changes that take users out of all rules, and away the rules that name
// no other user. Deny rules stay if they can also restrict a token with the same name.
func (s *Snapshot) unruled(gone func(user string) bool) (cs []core.Change) {
	all := slices.DeleteFunc(s.Rules(""), func(r Named) bool { return strings.HasPrefix(r.ID, permissionPrefix) })
	for len(all) > 0 {
		id, n := all[0].ID, 1
		for n < len(all) && all[n].ID == id {
			n++
		}
		var left []Rule
		changed := false
		for _, r := range all[:n] {
			rule := r.Rule
			if rule.Effect != Deny || !s.acceptsTokens {
				rule.Principals = slices.DeleteFunc(slices.Clone(rule.Principals), gone)
			}
			changed = changed || len(rule.Principals) < len(r.Principals)
			if rule.Everyone || len(rule.Principals) > 0 {
				left = append(left, rule)
			}
		}
		all = all[n:]
		switch {
		case changed && len(left) == 0:
			cs = append(cs, RemoveRules(id))
		case changed:
			put, err := PutRules(id, left)
			core.Assert(err == nil, "failed to encode stored access rules: %v", err)
			cs = append(cs, put)
		}
	}
	return cs
}

// RemoveRules gives the change that takes away what id stands for.
func RemoveRules(id string) core.Change { return core.Change{Key: rulePrefix + id} }
