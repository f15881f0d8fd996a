package auth

import (
	"cmp"
	"slices"
	"strings"
)

// TokenBackend takes the place of a backend's name for users who log in with an OAuth token.
const TokenBackend = "oauth"

// userKey is a user in the form in which names are compared.
type userKey struct{ backend, name string }

// keyOf returns the key of a user. An empty backend means a local user. Only local names keep their case, because an
// external service may accept any spelling of a name.
func keyOf(backend, user string) userKey {
	if backend = cmp.Or(backend, Internal); backend != Internal {
		user = foldName(user)
	}
	return userKey{backend, user}
}

// foldName maps all spellings of a name that differ only in case to one of them.
func foldName(name string) string {
	if !strings.ContainsFunc(name, func(r rune) bool { return r >= 'A' && r <= 'Z' || r > '~' }) {
		return name
	}
	return strings.ToLower(strings.ToUpper(name)) // some letters, such as the Greek sigma, have two lowercase forms
}

// NamePrefixes are the backends that a name can start with, as in "ldap:ann".
var NamePrefixes = []string{Internal, LDAPBackend, HTTPBackend, TokenBackend}

// SplitName returns the backend that a name starts with, in any case, and the rest. Without such a prefix, it returns an
// empty backend and the whole name.
func SplitName(name string) (backend, user string) {
	if prefix, rest, ok := strings.Cut(name, ":"); ok {
		for _, backend := range NamePrefixes {
			if strings.EqualFold(prefix, backend) {
				return backend, rest
			}
		}
	}
	return "", name
}

// selectedBy returns the keys of all users for which NameMatches is true.
func selectedBy(name string) (keys []userKey) {
	prefix, user := SplitName(name)
	for _, backend := range NamePrefixes {
		keys = append(keys, keyOf(backend, name))
		if prefix == backend {
			keys = append(keys, keyOf(backend, user))
		}
	}
	return keys
}

// NameMatches reports whether a name that an operator has specified selects a user. backend is the result of
// [Principal.AuditBackend]. The name "ann" selects the users of all backends, and "ldap:ann" only the directory's. Case
// is ignored, except for local users.
func NameMatches(name, backend, user string) bool {
	key := keyOf(backend, user)
	if prefix, rest := SplitName(name); prefix == key.backend && keyOf(backend, rest) == key {
		name = rest
	}
	return user != "" && keyOf(backend, name) == key
}

// NamesOverlap reports whether some user matches both names.
func NamesOverlap(a, b string) bool {
	return slices.ContainsFunc(selectedBy(a), func(key userKey) bool { return NameMatches(b, key.backend, key.name) })
}

// Is reports whether p is the given user. Use it instead of NameMatches if a match grants access: it ignores case only
// for a directory, because an HTTP service or an identity provider may have two users whose names differ only in case.
func (p Principal) Is(backend, user string) bool {
	if p.AuditBackend() != backend {
		return false
	}
	return p.User == user || backend == LDAPBackend && keyOf(backend, p.User) == keyOf(backend, user)
}

// BackendOf returns [Principal.AuditBackend] for a connection in a listing.
func BackendOf(authority string, hasToken bool) string {
	if hasToken {
		return TokenBackend
	}
	return authority
}
