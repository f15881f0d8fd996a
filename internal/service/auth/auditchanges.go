package auth

import (
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/audit"
)

// AuditedCluster returns c with a Put that reports changes of users, permissions and access rules to effects.
func (g *Gate) AuditedCluster(c front.Cluster, effects *audit.Effects) front.Cluster {
	if effects == nil {
		return c
	}
	effects.Begin() // a request that never calls Put has changed nothing
	return front.Observe(c, func(changes []core.Change) func(error) { return effects.Begin(g.Snapshot().AuditRecords(changes)...) })
}

// AuditRecords describes what changes would do to the users, permissions and access rules in s. It omits those that
// would have no effect.
func (s *Snapshot) AuditRecords(changes []core.Change) []audit.Record {
	var users, permissions []audit.Record
	var granted map[permissionID]Permission
	last := map[string]int{}
	for i, c := range changes {
		last[c.Key] = i
	}
	for i, c := range changes {
		switch e := s.DescribeChange(c); {
		case e.Kind == 0 || last[c.Key] != i:
		case e.Kind == UserChange:
			users = append(users, s.userRecords(&e)...)
		default:
			if granted == nil {
				granted = s.permissionsByID()
			}
			if old, existed := granted[permissionID{e.Kind, e.User, e.Tenant, e.Exchange}]; e.Deleted && existed {
				permissions = append(permissions, permissionRecord(&e, ".delete", old))
			} else if !e.Deleted && (!existed || old != e.Permission) {
				permissions = append(permissions, permissionRecord(&e, ".set", e.Permission))
			}
		}
	}
	return slices.Concat(users, permissions, s.aclRecords(changes))
}

func (s *Snapshot) userRecords(e *AccessChange) (all []audit.Record) {
	old, existed := s.Account(e.User)
	before, after := tagList(old.Tags, old.Super), tagList(e.Tags, e.Super)
	if e.Deleted && !existed {
		return nil
	} else if e.Deleted {
		return []audit.Record{audit.Change("user.delete", e.User, "tags", before)}
	}
	r := audit.Change("user.set", e.User, "created", audit.Flag(!existed))
	if e.HasPassword && (e.PasswordChanged || !existed) {
		r.Details["password"] = "set"
	} else if e.PasswordChanged {
		r.Details["password"] = "removed"
	}
	if existed && before != after {
		r.Details["previous_tags"] = before
	}
	if old.Disabled != e.Disabled {
		r.Details["disabled"] = strconv.FormatBool(e.Disabled)
	}
	if len(r.Details) > 0 {
		r.Details["tags"] = after
		all = append(all, r)
	}
	for _, limit := range []string{ConnectionsMax, ChannelsMax} {
		was, had := old.Limits[limit]
		if value, has := e.Limits[limit]; has && (!had || value != was) {
			all = append(all, audit.Change("user-limit.set", e.User, "limit", limit, "value", strconv.Itoa(value)))
		} else if had && !has {
			all = append(all, audit.Change("user-limit.delete", e.User, "limit", limit))
		}
	}
	return all
}

// tagList lists the administrator tag first, so that a long list cannot hide it when the text is truncated.
func tagList(tags []string, super bool) string {
	others := slices.DeleteFunc(slices.Sorted(slices.Values(tags)), func(tag string) bool { return tag == AdministratorTag })
	if super || len(others) < len(tags) {
		others = slices.Insert(others, 0, AdministratorTag)
	}
	return strings.Join(others, ", ")
}

// permissionID identifies a permission or a topic permission.
type permissionID struct {
	kind                   AccessChangeKind
	user, tenant, exchange string
}

func (s *Snapshot) permissionsByID() map[permissionID]Permission {
	all := map[permissionID]Permission{}
	for _, g := range s.grants {
		all[permissionID{PermissionChange, g.User, g.Tenant, ""}] = g.Permission
	}
	for _, t := range s.topics {
		all[permissionID{TopicPermissionChange, t.User, t.Tenant, t.Exchange}] = Permission{Write: t.Write, Read: t.Read}
	}
	return all
}

func permissionRecord(e *AccessChange, verb string, p Permission) audit.Record {
	kind, details := "permission", map[string]string{"configure": p.Configure, "write": p.Write, "read": p.Read}
	if e.Kind == TopicPermissionChange {
		kind, details = "topic-permission", map[string]string{"exchange": e.Exchange, "write": p.Write, "read": p.Read}
	}
	r := audit.Change(kind+verb, e.User).In(e.Tenant)
	r.Details = details // an empty pattern is a value too
	return r
}

// aclRecords returns the records of deleted rules, and then those of new ones.
func (s *Snapshot) aclRecords(changes []core.Change) (all []audit.Record) {
	replaced, stored := map[string]bool{}, map[string]ACL{}
	for _, c := range changes {
		document, isRule := strings.CutPrefix(c.Key, rulePrefix)
		if !isRule || c.Check {
			continue
		}
		replaced[document] = true
		var set ruleSet
		_ = json.Unmarshal(c.Value, &set) // a deletion has no value
		for _, r := range set.Rules {
			if a, ok := ACLOf(r); ok {
				stored[a.ID] = a
			}
		}
	}
	if len(replaced) == 0 {
		return nil
	}
	for _, a := range s.ACLs() {
		_, storedAgain := stored[a.ID]
		delete(stored, a.ID)
		if !storedAgain && !slices.ContainsFunc(a.documents, func(document string) bool { return !replaced[document] }) {
			all = append(all, a.auditRecord("acl.delete"))
		}
	}
	for _, id := range slices.Sorted(maps.Keys(stored)) {
		a := stored[id]
		all = append(all, a.auditRecord("acl.create"))
	}
	return all
}

func (a *ACL) auditRecord(operation string) audit.Record {
	return audit.Change(operation, a.User, "effect", string(a.Effect), "operation", a.Operation, "resource_type", a.ResourceType,
		"resource", a.Name, "pattern", string(a.Pattern), "host", a.Host)
}
