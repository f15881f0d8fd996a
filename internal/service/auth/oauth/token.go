package oauth

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"
)

// Token is what a verified token says about its bearer. It does not contain the token itself. It is immutable.
type Token struct {
	Name      string            `json:"name"`
	Expires   time.Time         `json:"expires"`             // when access ends: the exp claim plus ClockSkew
	ClockSkew time.Duration     `json:"skew,omitempty"`      // the tolerance that Expires includes
	Scopes    []string          `json:"scopes,omitempty"`    // after expanding aliases and removing the prefix
	Prefix    string            `json:"prefix,omitempty"`    // that was removed from the scopes
	Variables map[string]string `json:"variables,omitempty"` // the claims that the scopes refer to
	Tags      []string          `json:"-"`                   // from the scopes of the form tag:NAME

	grants []grant
}

// Permission is one of RabbitMQ's permissions.
type Permission string

// The permissions.
const (
	Configure Permission = "configure"
	Write     Permission = "write"
	Read      Permission = "read"
)

// grant is a parsed scope of the form PERMISSION:VHOST/NAME or PERMISSION:VHOST/NAME/KEY.
type grant struct {
	permission  Permission
	vhost, name pattern
	key         pattern // nil if the scope has no third part
}

// parseScopes derives the tags and grants from the scopes. Malformed scopes grant nothing.
func (t *Token) parseScopes() {
	for _, scope := range t.Scopes {
		kind, rest, _ := strings.Cut(scope, ":")
		switch permission := Permission(kind); permission {
		case "tag":
			if rest != "" {
				t.Tags = append(t.Tags, rest)
			}
		case Configure, Write, Read:
			if g, ok := parseGrant(permission, rest, t.Variables); ok {
				t.grants = append(t.grants, g)
			}
		}
	}
}

func parseGrant(permission Permission, text string, variables map[string]string) (grant, bool) {
	parts := strings.Split(text, "/")
	if len(parts) != 2 && len(parts) != 3 {
		return grant{}, false
	}
	var patterns [3]pattern
	for i, part := range parts {
		if patterns[i] = parsePattern(part, variables); patterns[i] == nil {
			return grant{}, false
		}
	}
	return grant{permission, patterns[0], patterns[1], patterns[2]}, true
}

// Expired reports whether access has ended.
func (t *Token) Expired(now time.Time) bool { return !now.Before(t.Expires) }

// NominalExpiry returns the time in the exp claim.
func (t *Token) NominalExpiry() time.Time { return t.Expires.Add(-t.ClockSkew) }

// WithoutScopes returns a token that has the same name and expiry, and grants nothing.
func (t *Token) WithoutScopes() *Token {
	return &Token{Name: t.Name, Expires: t.Expires, ClockSkew: t.ClockSkew, Prefix: t.Prefix}
}

// AllowsVHost reports whether a scope grants any permission in a virtual host.
func (t *Token) AllowsVHost(vhost string) bool {
	return slices.ContainsFunc(t.grants, func(g grant) bool { return g.vhost.match(vhost, vhost) })
}

// Allows reports whether a scope grants a permission for a queue or an exchange.
func (t *Token) Allows(p Permission, vhost, name string) bool {
	return slices.ContainsFunc(t.grants, func(g grant) bool { return g.covers(p, vhost, name) })
}

// AllowsSome reports whether a scope grants a permission for any name in a virtual host.
func (t *Token) AllowsSome(p Permission, vhost string) bool {
	return slices.ContainsFunc(t.grants, func(g grant) bool { return g.permission == p && g.vhost.match(vhost, vhost) })
}

func (g *grant) covers(p Permission, vhost, name string) bool {
	return g.permission == p && g.vhost.match(vhost, vhost) && g.name.match(name, vhost)
}

// RoutingKeys returns the routing keys for which the scopes grant a permission on a topic exchange.
func (t *Token) RoutingKeys(p Permission, vhost, exchange string) RoutingKeys {
	keys := RoutingKeys{vhost: vhost}
	for _, g := range t.grants {
		if g.key != nil && g.covers(p, vhost, exchange) {
			keys.patterns = append(keys.patterns, g.key)
		}
	}
	return keys
}

// RoutingKeys is a set of routing keys.
type RoutingKeys struct {
	vhost    string
	patterns []pattern
}

// Match reports whether the set contains a key.
func (r RoutingKeys) Match(key []byte) bool { return r.MatchString(string(key)) }

// MatchString reports whether the set contains a key.
func (r RoutingKeys) MatchString(key string) bool {
	return slices.ContainsFunc(r.patterns, func(p pattern) bool { return p.match(key, r.vhost) })
}

// All reports whether the set contains every key.
func (r RoutingKeys) All() bool { return slices.ContainsFunc(r.patterns, pattern.matchesAll) }

// Encode returns the token's contents for [DecodeToken]. The result is not signed: the caller must protect it from
// modification.
func (t *Token) Encode() []byte {
	text, _ := json.Marshal(t) // cannot fail: Expires is between the years 1970 and 9999
	return text
}

// DecodeToken reverses [Token.Encode]. It does not check the expiry.
func DecodeToken(text []byte) (*Token, error) {
	t := &Token{}
	if err := json.Unmarshal(text, t); err != nil || t.Name == "" {
		return nil, errors.New("invalid encoded token")
	}
	t.parseScopes()
	return t, nil
}
