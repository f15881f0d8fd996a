package operations

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/service/auth"
	"trine/internal/service/operation"
)

// Permission is a request to set a user's permissions in a virtual host. The patterns may be nil only in the mode Alter.
type Permission struct {
	User, VHost            string
	Configure, Write, Read *string

	// Previous, if it is set, must be the current permissions. Missing ones have empty patterns.
	Previous *auth.Permission
}

// Subject implements Entry.
func (p Permission) Subject() operation.Change {
	return operation.Change{Kind: "permissions of user", VHost: p.VHost, Name: p.User}
}

// TopicPermission is a request to restrict a user's routing keys for one exchange.
type TopicPermission struct {
	User, VHost, Exchange string
	Write, Read           *string // nil only in the mode Alter
}

// Subject implements Entry.
func (p TopicPermission) Subject() operation.Change {
	return operation.Change{Kind: fmt.Sprintf("topic permissions for exchange %q of user", p.Exchange), VHost: p.VHost, Name: p.User}
}

// patterns returns the fields of o with the given names. Only the mode Alter allows missing ones.
func patterns(o object, mode Mode, names ...string) ([3]*string, error) {
	var all [3]*string
	for i, name := range names {
		if text, ok := o[name].(string); ok {
			all[i] = &text
		} else if mode != Alter || o[name] != nil {
			return all, apijson.Bad(name + " must be a string")
		}
	}
	return all, nil
}

// DecodePermission reads the patterns of a permission.
func DecodePermission(user, vhost string, o object, mode Mode) (Permission, error) {
	all, err := patterns(o, mode, "configure", "write", "read")
	return Permission{User: user, VHost: vhost, Configure: all[0], Write: all[1], Read: all[2]}, err
}

// DecodeTopicPermission reads the exchange and the patterns of a topic permission.
func DecodeTopicPermission(user, vhost string, o object, mode Mode) (TopicPermission, error) {
	_, noExchange := patterns(o, Replace, "exchange")
	all, err := patterns(o, mode, "write", "read")
	return TopicPermission{user, vhost, apijson.Text(o, "exchange"), all[0], all[1]}, cmp.Or(noExchange, err)
}

// EncodePermission returns a permission as RabbitMQ shows it.
func EncodePermission(g auth.Grant) object {
	return object{"user": g.User, "vhost": g.Tenant, "configure": g.Configure, "write": g.Write, "read": g.Read}
}

// EncodeTopicPermission returns a topic permission as RabbitMQ shows it.
func EncodeTopicPermission(t auth.Topic) object {
	return object{"user": t.User, "vhost": t.Tenant, "exchange": t.Exchange, "write": t.Write, "read": t.Read}
}

// permission returns a user's current permissions in a virtual host.
func (t *txn) permission(user, vhost string) (auth.Permission, bool) {
	if t.grants == nil {
		t.grants = map[resource]auth.Permission{}
		for _, g := range t.known.Grants() {
			t.grants[resource{g.Tenant, g.User}] = g.Permission
		}
	}
	p, ok := t.grants[resource{vhost, user}]
	return p, ok
}

func (t *txn) hasUser(name string) bool {
	_, exists := t.known.Account(name)
	return exists || t.preview && t.planned.users[name]
}

// checkGrantee returns an error unless the user and the virtual host of a permission exist.
func (t *txn) checkGrantee(user, vhost string, hasUser bool) error {
	neither := apijson.Bad("vhost_or_user_not_found")
	switch hasVHost := t.hasVHost(vhost); {
	case !hasVHost && t.Origin == Request:
		return neither.Explain(core.NotExist, "virtual host %q not found", vhost)
	case !hasVHost:
		return t.noVHost(vhost)
	case hasUser:
		return nil
	case t.Origin == Request:
		return neither.Explain(core.NotExist, "user %q not found", user)
	}
	return apijson.Bad(fmt.Sprintf("{no_such_user,<<%q>>}", user)).
		Explain(core.Invalid, "user %q does not exist; create it, or add it to the section users", user)
}

// setPattern records the change of a pattern. Two regular expressions cannot be compared, so it assumes that a different
// one matches more, unless that is obviously impossible.
func setPattern(c *operation.Change, access, from, to, objects string) {
	c.Set(access, from, to)
	if from != to && to != "" && to != "^$" && !slices.Contains([]string{".*", "^.*", "^.*$"}, from) {
		c.Widens = append(c.Widens, fmt.Sprintf("user %q may %s %s matching %q in virtual host %q", c.Name, access, objects, to, c.VHost))
	}
}

// SetPermissions stores permissions.
func SetPermissions(s *Session, mode Mode, permissions ...Permission) (*Op, error) {
	return transact(s, permissions, accessBatch, func(t *txn, p Permission) error { return t.setPermission(mode, p, t.hasUser(p.User)) })
}

func (t *txn) setPermission(mode Mode, p Permission, hasUser bool) error {
	if err := t.checkGrantee(p.User, p.VHost, hasUser); err != nil {
		return err
	}
	return t.grant(mode, p)
}

func (t *txn) grant(mode Mode, p Permission) error {
	before, exists := t.permission(p.User, p.VHost)
	c, err := mode.begin(p, exists)
	if err != nil {
		return err
	}
	after := auth.Permission{Configure: *cmp.Or(p.Configure, &before.Configure), Write: *cmp.Or(p.Write, &before.Write),
		Read: *cmp.Or(p.Read, &before.Read)}
	if exists && after == before && t.Origin != Request { // every node would compile it again
		return nil
	}
	grant := auth.Grant{User: p.User, Tenant: p.VHost, Permission: after}
	change, checked := t.permits[grant]
	if !checked {
		if change, err = auth.Permit(p.User, p.VHost, after); err != nil {
			return invalidPattern(err)
		}
		put(&t.permits, grant, change)
	}
	if mode != Replace || p.Previous != nil {
		t.known.DependOnPermission(t.tx, change.Key)
	}
	if p.Previous != nil && *p.Previous != before {
		return apijson.NewError(http.StatusPreconditionFailed, "precondition_failed", "the permissions were changed concurrently; retry")
	}
	const objects = "queues and exchanges"
	setPattern(&c, "configure", before.Configure, after.Configure, objects)
	setPattern(&c, "write", before.Write, after.Write, objects)
	setPattern(&c, "read", before.Read, after.Read, objects)
	if t.describe(c) {
		t.access = append(t.access, change)
	}
	return nil
}

// invalidPattern is like invalid, but its message omits the internal name of the permission.
func invalidPattern(err error) error {
	if e, ok := errors.AsType[*core.Error](err); ok && e.Kind == core.Invalid && e.Err != nil {
		return apijson.Bad(err.Error()).Explain(core.Invalid, "%s", describeRegexpError(e.Err))
	}
	return invalid(err)
}

func describeRegexpError(err error) string {
	return "invalid regular expression: " + strings.TrimPrefix(err.Error(), "error parsing regexp: ")
}

// SetTopicPermissions stores topic permissions.
func SetTopicPermissions(s *Session, mode Mode, permissions ...TopicPermission) (*Op, error) {
	return transact(s, permissions, accessBatch, func(t *txn, p TopicPermission) error {
		if err := t.checkGrantee(p.User, p.VHost, t.hasUser(p.User)); err != nil {
			return err
		}
		before := t.topicPermission(p)
		c, err := mode.begin(p, before != nil)
		if err != nil {
			return err
		}
		before = cmp.Or(before, &auth.Topic{})
		after := auth.Topic{User: p.User, Tenant: p.VHost, Exchange: p.Exchange, Write: *cmp.Or(p.Write, &before.Write),
			Read: *cmp.Or(p.Read, &before.Read)}
		change, err := auth.PermitTopic(after)
		if err != nil {
			return invalidPattern(err)
		}
		if mode != Replace {
			t.known.DependOnPermission(t.tx, change.Key)
		}
		objects := fmt.Sprintf("routing keys of exchange %q", p.Exchange)
		setPattern(&c, "write", before.Write, after.Write, objects)
		setPattern(&c, "read", before.Read, after.Read, objects)
		if c.Action == operation.Create { // all keys were allowed before
			c.Widens = nil
		}
		if t.describe(c) {
			t.access = append(t.access, change)
		}
		return nil
	})
}

// topicPermission returns the current topic permission, or nil. It ignores what a deleted user has left behind.
func (t *txn) topicPermission(p TopicPermission) *auth.Topic {
	if _, exists := t.known.Account(p.User); !exists {
		return nil
	}
	return t.known.Topic(p.User, p.VHost, p.Exchange)
}

// revoke deletes a permission. Only one of two concurrent deletions succeeds.
func (t *txn) revoke(c operation.Change, change core.Change) {
	t.describe(c)
	t.known.DependOnPermission(t.tx, change.Key)
	t.access = append(t.access, change)
}

// DeletePermissions deletes permissions. It ignores their patterns.
func DeletePermissions(s *Session, permissions ...Permission) (*Op, error) {
	return transact(s, permissions, accessBatch, func(t *txn, p Permission) error {
		if _, exists := t.permission(p.User, p.VHost); !exists || !t.hasVHost(p.VHost) {
			return Missing(p)
		}
		t.revoke(deletion(p), auth.Forbid(p.User, p.VHost))
		return nil
	})
}

// DeleteTopicPermissions deletes topic permissions, which allows all routing keys. It ignores their patterns.
func DeleteTopicPermissions(s *Session, permissions ...TopicPermission) (*Op, error) {
	return transact(s, permissions, accessBatch, func(t *txn, p TopicPermission) error {
		before := t.topicPermission(p)
		if before == nil || !t.hasVHost(p.VHost) {
			return Missing(p)
		}
		c := deletion(p)
		if before.Write != ".*" || before.Read != ".*" {
			c.Widens = []string{fmt.Sprintf("user %q may use all routing keys of exchange %q in virtual host %q", p.User, p.Exchange, p.VHost)}
		}
		t.revoke(c, auth.ForbidTopic(p.User, p.VHost, p.Exchange))
		return nil
	})
}
