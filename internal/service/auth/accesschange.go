package auth

import (
	"encoding/json"
	"reflect"
	"strings"

	"trine/internal/core"
)

// AccessChangeKind is the kind of object that an AccessChange is about.
type AccessChangeKind uint8

// The kinds of changes. The zero value means that a change affects none of these objects.
const (
	UserChange AccessChangeKind = iota + 1
	PermissionChange
	TopicPermissionChange
)

// AccessChange is what a change of the cluster metadata does to a user or a permission. It contains no credentials.
type AccessChange struct {
	Kind                   AccessChangeKind
	User, Tenant, Exchange string
	Deleted                bool
	Permission             // the new one; a topic permission has no Configure

	// The remaining fields describe a user who is created or changed.
	Tags            []string
	Limits          map[string]int
	PasswordChanged bool // the stored credentials differ, which includes a new salt for the same password
	HasPassword     bool
	Super, Disabled bool
}

func (a *account) sameCredentials(other *account) bool {
	return reflect.DeepEqual([]any{a.SHA256, a.SHA512, a.Hash}, []any{other.SHA256, other.SHA512, other.Hash})
}

// DescribeChange describes a change before it is applied.
func (s *Snapshot) DescribeChange(c core.Change) (e AccessChange) {
	if name, ok := strings.CutPrefix(c.Key, userPrefix); ok && !c.Check {
		var a account
		_ = json.Unmarshal(c.Value, &a) // a deletion has no value
		e = AccessChange{Kind: UserChange, User: name, Deleted: c.Value == nil || a.Removed, Tags: a.Tags, Limits: a.Limits,
			Super: a.Super, Disabled: a.Disabled,
			HasPassword: a.SHA256 != nil || a.SHA512 != nil || a.Hash != nil && len(a.Hash.Salted) > 0}
		if old := s.users[name]; old != nil {
			e.PasswordChanged = !a.sameCredentials(old)
		}
		return e
	}
	if rest, ok := strings.CutPrefix(c.Key, permissionPrefix); ok && !c.Check {
		e.Kind = PermissionChange
		e.User, e.Tenant, _ = strings.Cut(rest, "/")
	} else if rest, ok := strings.CutPrefix(c.Key, topicPrefix); ok && !c.Check {
		e.Kind = TopicPermissionChange
		e.User, rest, _ = strings.Cut(rest, "/")
		e.Tenant, e.Exchange, _ = strings.Cut(rest, "/")
		e.Tenant = unescaper.Replace(e.Tenant)
	} else {
		return e
	}
	var p permission
	_ = json.Unmarshal(c.Value, &p)
	e.User, e.Deleted, e.Permission = unescaper.Replace(e.User), c.Value == nil || p.Removed, p.Permission
	return e
}
