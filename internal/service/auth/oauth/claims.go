package oauth

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"
)

const (
	scopesMax    = 2048
	nameBytesMax = 255 // of a username, and of any name or routing key in AMQP
	unixTimeMax  = 8e9 // later times are reduced to this one, so that durations do not overflow
)

// claims are the payload of a token.
type claims map[string]any

// text returns a claim, or "" if it is not a string.
func (c claims) text(name string) string {
	s, _ := c[name].(string)
	return s
}

// time returns a claim that is a number of seconds since 1970.
func (c claims) time(name string) (time.Time, bool) {
	seconds, ok := c[name].(float64)
	return time.UnixMilli(int64(min(max(seconds, 0), unixTimeMax) * 1000)).UTC(), ok
}

// accept checks the claims of a token whose issuer and signature are valid.
func (v *Verifier) accept(c claims, now time.Time) (*Token, error) {
	if err := v.checkAudience(c); err != nil {
		return nil, err
	}
	expiry, ok := c.time("exp")
	if !ok {
		return nil, errors.New("token has no numeric exp claim")
	}
	t := &Token{Expires: expiry.Add(v.clockSkew), ClockSkew: v.clockSkew, Prefix: v.scopePrefix()}
	if t.Expired(now) {
		return nil, fmt.Errorf("token expired at %s", expiry.Format(time.RFC3339))
	}
	switch start, ok := c.time("nbf"); {
	case !ok && c["nbf"] != nil:
		return nil, errors.New("token has an nbf claim that is not a number")
	case ok && now.Add(v.clockSkew).Before(start):
		return nil, fmt.Errorf("token is not valid before %s", start.Format(time.RFC3339))
	}
	var err error
	if t.Name, err = v.username(c); err != nil {
		return nil, err
	}
	if t.Scopes = v.scopes(c); len(t.Scopes) > scopesMax {
		return nil, fmt.Errorf("token has %d scopes (maximum %d)", len(t.Scopes), scopesMax)
	}
	t.Variables = variablesIn(t.Scopes, c)
	t.parseScopes()
	return t, nil
}

func (v *Verifier) checkAudience(c claims) error {
	claim := v.settings.AudienceClaim
	audiences := stringsOf(c[claim])
	if slices.ContainsFunc(audiences, func(a string) bool { return slices.Contains(v.audiences, a) }) {
		return nil
	}
	hint := ""
	if c[claim] == nil {
		hint = fmt.Sprintf("; the token has no %s claim (see --oauth-audience-claim)", claim)
	}
	return fmt.Errorf("token audience is %s, expected one of %q%s", quote(strings.Join(audiences, ", ")), v.audiences, hint)
}

func (v *Verifier) username(c claims) (string, error) {
	for _, claim := range v.settings.UsernameClaims {
		switch name := c.text(claim); {
		case strings.TrimSpace(name) == "":
		case len(name) > nameBytesMax || strings.ContainsFunc(name, unicode.IsControl):
			return "", fmt.Errorf("token claim %q is not a valid username: it has control characters or more than %d bytes",
				claim, nameBytesMax)
		default:
			return name, nil
		}
	}
	return "", fmt.Errorf("token has no username in the claims %q", v.settings.UsernameClaims)
}

// scopePrefix returns the prefix of the scopes that apply. Without a resource server ID, the placeholder remains.
func (v *Verifier) scopePrefix() string {
	return strings.ReplaceAll(v.settings.ScopePrefix, idPlaceholder, cmp.Or(v.settings.ResourceServerID, idPlaceholder))
}

// scopes collects the scopes from all claims, expands aliases, and keeps those with the prefix. It removes the prefix.
func (v *Verifier) scopes(c claims) []string {
	id := v.settings.ResourceServerID
	if id == "" && strings.Contains(v.settings.ScopePrefix, idPlaceholder) {
		return nil
	}
	var all []string
	for _, path := range append([]string{"scope", "authorization.permissions.scopes"}, v.settings.AdditionalScopesKey...) {
		all = append(all, scopesAt(map[string]any(c), path, id)...)
	}
	slices.Sort(all)
	all = slices.Compact(all)
	for _, scope := range all { // the range does not include the appended scopes, so aliases are not recursive
		all = append(all, v.aliases[scope]...)
	}
	prefix := v.scopePrefix()
	var scopes []string
	for _, scope := range all {
		if rest, ok := strings.CutPrefix(scope, prefix); ok {
			scopes = append(scopes, rest)
		}
	}
	slices.Sort(scopes)
	return slices.Compact(scopes)
}

// scopesAt returns the scopes at a dotted path in a claim. The path leads through objects and lists of objects.
func scopesAt(value any, path, resourceServerID string) (scopes []string) {
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			if object, ok := item.(map[string]any); ok {
				scopes = append(scopes, scopesAt(object, path, resourceServerID)...)
			}
		}
	case map[string]any:
		if found, ok := value[path]; ok { // the name of a claim may contain dots
			return scopesIn(found, resourceServerID)
		}
		if first, rest, ok := strings.Cut(path, "."); ok {
			return scopesAt(value[first], rest, resourceServerID)
		}
	}
	return scopes
}

// scopesIn returns the scopes in a string with spaces, in a list, or in an object that has either of them for each
// resource server.
func scopesIn(value any, resourceServerID string) (scopes []string) {
	switch value := value.(type) {
	case string:
		return strings.FieldsFunc(value, func(r rune) bool { return r == ' ' })
	case map[string]any:
		for _, scope := range scopesIn(value[resourceServerID], resourceServerID) {
			scopes = append(scopes, resourceServerID+"."+scope)
		}
		return scopes
	}
	return stringsOf(value)
}

// stringsOf returns a string, or the strings in a list.
func stringsOf(value any) (all []string) {
	items, isList := value.([]any)
	if !isList {
		items = []any{value}
	}
	for _, item := range items {
		if s, ok := item.(string); ok {
			all = append(all, s)
		}
	}
	return all
}
