package operations

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/auth"
	"trine/internal/service/limits"
	"trine/internal/service/operation"
)

// The limits that users and virtual hosts may have.
var (
	UserLimits  = []string{auth.ConnectionsMax, auth.ChannelsMax}
	VHostLimits = []string{topology.ConnectionsMax, topology.QueuesMax, limits.MaxBytes, limits.MaxPublishRate}
)

// LimitsComponent is the component of the runtime parameter that is another name for a virtual host's limits.
const LimitsComponent = "vhost-limits"

// Limits is a request to change some limits of a virtual host.
type Limits struct {
	VHost  string
	Values map[string]*int // nil removes a limit
}

// Subject implements Entry.
func (l Limits) Subject() operation.Change {
	return operation.Change{Kind: "limits of virtual host", Name: l.VHost}
}

// NoLimits returns the request that removes all limits of a virtual host.
func NoLimits(vhost string) Limits {
	l := Limits{vhost, map[string]*int{}}
	for _, name := range VHostLimits {
		l.Values[name] = nil
	}
	return l
}

// DecodeLimits reads the value of a vhost-limits parameter. With replace, the request removes the limits that it omits.
func DecodeLimits(vhost string, value any, replace bool) (Limits, error) {
	l := Limits{vhost, map[string]*int{}}
	o, ok := value.(object)
	if list, isList := value.([]any); !ok && (!isList || len(list) > 0) { // RabbitMQ exports an empty object as []
		return l, apijson.Bad("Validation failed\n\nlimits should be an object, actually was " + apijson.Erlang(value) + "\n")
	}
	if replace {
		l = NoLimits(vhost)
	}
	for _, name := range slices.Sorted(maps.Keys(o)) {
		n, isNumber := apijson.Number(o, name)
		if err := CheckLimit(false, name, o[name], isNumber); err != nil {
			return l, err
		}
		l.Values[name] = &n
	}
	return l, nil
}

// CheckLimit returns an error if a limit of a user or a virtual host is unknown, or if its value is not a number.
func CheckLimit(ofUser bool, name string, value any, isNumber bool) error {
	known, term, format := VHostLimits, "limits", "Validation failed\n\n%s\n"
	if ofUser {
		known, term, format = UserLimits, "user-limits", "%s"
	}
	refuse := func(text string, args ...any) *apijson.Error {
		return apijson.Bad(fmt.Sprintf(format, fmt.Sprintf(text, args...)))
	}
	if !slices.Contains(known, name) {
		return refuse("Unrecognised terms [{<<%q>>,%s}] in %s", name, apijson.Erlang(value), term).
			Explain(core.Invalid, "unknown limit %q (use %s)", name, strings.Join(known, ", "))
	} else if !isNumber {
		return refuse("%s should be a number, actually was %s", name, apijson.Erlang(value))
	}
	return nil
}

// changeLimits returns the limits after a request, and describes the change.
func changeLimits(e Entry, mode Mode, before map[string]int, values map[string]*int) (map[string]int, operation.Change, error) {
	after, exists := map[string]int{}, false
	maps.Copy(after, before)
	for name, n := range values {
		_, set := before[name]
		exists = exists || set
		if delete(after, name); n != nil {
			after[name] = *n
		}
	}
	c, err := mode.begin(e, exists)
	if setAll(&c, "", before, after); len(c.Fields) == 0 {
		c.Action = operation.Update
	}
	return after, c, err
}

// SetLimits changes limits of virtual hosts.
func SetLimits(s *Session, mode Mode, all ...Limits) (*Op, error) {
	return transact(s, all, accessBatch, func(t *txn, l Limits) error {
		if !t.hasVHost(l.VHost) {
			return s.noVHost(l.VHost)
		}
		for _, name := range []string{limits.MaxBytes, limits.MaxPublishRate} {
			if value := l.Values[name]; value != nil {
				if err := limits.CheckValue(s.Cluster(), name, int64(*value)); err != nil {
					return err
				}
			}
		}
		h, _ := s.Front.View().Host(l.VHost)
		_, c, err := changeLimits(l, mode, h.Limits, l.Values)
		if n, changed := l.Values[topology.QueuesMax]; changed {
			put(&s.planned.queueLimits, l.VHost, *cmp.Or(n, new(-1)))
		}
		if err == nil && t.describe(c) && len(l.Values) > 0 {
			topology.LimitHost(t.tx, l.VHost, l.Values)
		}
		return err
	})
}

// UserLimit is a request to change one limit of a user.
type UserLimit struct {
	User, Name string
	Value      *int // nil removes it
}

// Subject implements Entry.
func (l UserLimit) Subject() operation.Change {
	return operation.Change{Kind: "limits of user", Name: l.User}
}

// SetUserLimit changes a limit of a user.
func SetUserLimit(s *Session, mode Mode, l UserLimit) (*Op, error) {
	return transactOne(s, l, func(t *txn) error {
		a, exists := t.known.Account(l.User)
		if !exists && l.Value == nil {
			return Missing(User{Name: l.User})
		} else if !exists {
			return apijson.Bad([]any{"no_such_user", l.User}).Explain(core.NotExist, "user %q not found", l.User)
		}
		after, c, err := changeLimits(l, mode, a.Limits, map[string]*int{l.Name: l.Value})
		if err != nil {
			return err
		}
		t.describe(c)
		change, err := t.known.AlterUser(l.User, func(a *auth.Account) { a.Limits = after })
		t.access = append(t.access, change)
		return err
	})
}
