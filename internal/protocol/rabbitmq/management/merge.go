package management

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/transfer"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
)

// Merged is the result of Server.Merge.
type Merged struct {
	Imported map[uint64]bool // identifies the entries that must not be imported again
	Warnings []string        // about entries that were not imported; sorted
}

// CreateHostChanges returns the changes that create a virtual host from its definition, or none if it exists.
func (s *Server) CreateHostChanges(ctx context.Context, name string, definition object, by auth.Principal) ([]core.Change, error) {
	if s.f.View().HasHost(name) {
		return nil, nil
	}
	var changes []core.Change
	c := internalCall(ctx)
	err := s.clearHostName(c, name)
	if err == nil {
		err = s.update(c, func(tx *front.Tx) (err error) { // the caller commits them
			changes, err = s.hostChanges(tx, name, definition, by)
			return err
		})
	}
	if err != nil {
		return nil, errors.New(reason(err))
	}
	return changes, nil
}

// Merge adds another broker's definitions to a virtual host, and can be repeated as they change. Unlike an import, it
// replaces nothing that an operator has set, starts no shovels or upstreams, and skips the entries that it cannot import.
//
// If lists has the section "all_users", which includes those without access to the virtual host, the users that came
// from the other broker follow its changes of passwords, and are deleted with their originals.
//
// imported is from the previous result. Those entries stay deleted if an operator has deleted them here, except for
// queues and exchanges, which return together with their bindings.
func (s *Server) Merge(ctx context.Context, vhost string, lists map[string][]object, imported map[uint64]bool) (Merged, error) {
	m := &merger{server: s, call: internalCall(ctx), vhost: vhost, before: imported, trusted: map[string]bool{},
		result: Merged{Imported: map[uint64]bool{}}}
	if err := m.sync(m.call); err != nil {
		return Merged{}, errors.New(reason(err))
	}
	if !s.f.View().HasHost(vhost) {
		return Merged{}, fmt.Errorf("virtual host %q was deleted on this cluster", vhost)
	}
	m.known = s.known()
	if users, listed := lists["all_users"]; listed {
		m.followUsers(users)
	}
	for _, step := range []struct {
		section string
		merge   func(object)
	}{
		{"users", m.user},
		{"topic_permissions", m.topicPermission}, // they restrict the permissions, so they must exist first
		{"permissions", m.permission},
		{"parameters", m.parameter},
		{"policies", func(o object) { m.policy(text(o, "name"), o, false) }},
	} {
		for _, o := range lists[step.section] {
			step.merge(o)
		}
	}
	m.declareAll("exchanges", lists["exchanges"], s.takeExchange)
	m.declareAll("queues", lists["queues"], s.takeQueue)
	m.bindings(lists["bindings"])
	slices.Sort(m.result.Warnings)
	return m.result, nil
}

// merger is the state of one call of Merge.
type merger struct {
	*server
	call    *call
	vhost   string
	known   *auth.Snapshot
	before  map[uint64]bool
	trusted map[string]bool // users who are the same on both brokers, and whose permissions can thus be imported
	result  Merged
}

func (m *merger) warn(subject string, err error) {
	m.result.Warnings = append(m.result.Warnings, subject+" was not imported: "+reason(err))
}

func entryID(parts ...any) uint64 {
	encoded, _ := json.Marshal(parts) // they were decoded from JSON
	sum := sha256.Sum256(encoded)
	return binary.BigEndian.Uint64(sum[:])
}

// once calls create unless the entry exists or was imported before. It reports whether the entry is done.
func (m *merger) once(subject string, exists bool, create func() error) bool {
	id := entryID(subject)
	if !exists && !m.before[id] {
		if err := create(); err != nil {
			m.warn(subject, err)
			return false
		}
	}
	m.result.Imported[id] = true
	return true
}

// create stores a user, a permission or a parameter unless its key exists.
func (m *merger) create(change core.Change, err error) error {
	if err != nil {
		return err
	}
	change.Expect = core.NoRevision
	err = m.updateHost(m.call, m.vhost, func(tx *front.Tx) error {
		m.server.known().Apply(tx, change)
		return nil
	})
	m.known = m.server.known()
	return err
}

func (m *merger) user(o object) {
	name := text(o, "name")
	if name == "guest" { // its password is well known, so it must not return where the operator has deleted it
		return
	}
	subject, hash := fmt.Sprintf("user %q", name), text(o, "password_hash")
	account, exists := m.known.Account(name)
	wasImported := m.before[entryID(subject)]
	if exists && (OfUser(account)["password_hash"] != hash || hash == "" && !wasImported) {
		m.result.Warnings = append(m.result.Warnings,
			subject+" already exists with a different password hash; its password and permissions are not imported")
		if wasImported {
			m.result.Imported[entryID(subject)] = true
		}
		return
	}
	done := m.once(subject, exists, func() error { return m.create(importedUser(m.server.known(), o, auth.Algorithms[0])) })
	m.trusted[name] = done && (exists || !wasImported)
	if m.trusted[name] {
		m.result.Imported[passwordID(name, hash)] = true
	}
}

// passwordID identifies the password hash that a user had on both brokers.
func passwordID(name string, hash any) uint64 { return entryID("password", name, hash) }

// followUsers applies the other broker's deletions and new passwords to the users whose password came from there.
func (m *merger) followUsers(all []object) {
	originals := map[string]object{}
	for _, o := range all {
		originals[text(o, "name")] = o
	}
	for _, a := range m.known.Accounts() {
		hash, original := OfUser(a)["password_hash"], originals[a.Name]
		if !m.before[passwordID(a.Name, hash)] {
			continue
		}
		if original == nil || text(original, "password_hash") != hash {
			err := m.followUser(a.Name, hash, original)
			if err != nil {
				m.warn(fmt.Sprintf("the new password or the deletion of user %q", a.Name), err)
			} else if original == nil {
				continue
			} else {
				hash = text(original, "password_hash")
			}
		}
		m.result.Imported[passwordID(a.Name, hash)] = true
	}
	m.known = m.server.known()
}

// followUser copies the password from original, or deletes the user if original is nil. The user must still have oldHash.
func (m *merger) followUser(name string, oldHash any, original object) error {
	return m.update(m.call, func(tx *front.Tx) error {
		known := m.server.known()
		a, exists := known.Account(name)
		if !exists || OfUser(a)["password_hash"] != oldHash {
			return errors.New("the user was changed on this cluster")
		}
		if original == nil {
			return m.changeUsers(m.call, known, known.RemoveUsers(name)...)
		}
		change, err := User(known, name, object{"tags": strings.Join(a.Tags, ","), "password_hash": text(original, "password_hash"),
			"hashing_algorithm": original["hashing_algorithm"]}, false)
		if err != nil {
			return err
		}
		return m.changeUsers(m.call, known, change)
	})
}

// grant imports a permission of a trusted user.
func (m *merger) grant(subject, user string, exists bool, create func() error) {
	if m.trusted[user] || m.before[entryID(subject)] {
		m.trusted[user] = m.once(subject, exists, create) && m.trusted[user]
	}
}

func (m *merger) topicPermission(o object) {
	user, exchange := text(o, "user"), text(o, "exchange")
	m.grant(fmt.Sprintf("topic permission of user %q for exchange %q", user, exchange), user,
		m.known.Topic(user, m.vhost, exchange) != nil, func() error { return m.create(Topic(user, m.vhost, o)) })
}

func (m *merger) permission(o object) {
	user := text(o, "user")
	exists := slices.ContainsFunc(m.known.Grants(), func(g auth.Grant) bool { return g.User == user && g.Tenant == m.vhost })
	if user == "guest" && !exists {
		m.warn(`permission of user "guest"`, errors.New("guest is never imported"))
	}
	m.grant(fmt.Sprintf("permission of user %q", user), user, exists,
		func() error { return m.create(Permission(user, m.vhost, o)) })
}

func (m *merger) policy(name string, o object, operator bool) {
	subject, existing := fmt.Sprintf("policy %q", name), m.f.View().Policies(m.vhost)
	if operator {
		subject, existing = "operator "+subject, m.f.View().OperatorPolicies(m.vhost)
	}
	m.once(subject, slices.ContainsFunc(existing, func(p topology.Policy) bool { return p.Name == name }), func() error {
		if why := checkPolicy(o, operator); why != "" {
			return bad(why)
		}
		return m.updateHost(m.call, m.vhost, func(tx *front.Tx) error { return m.setPolicy(tx, m.vhost, name, o, operator) })
	})
}

func (m *merger) parameter(o object) {
	component, name := text(o, "component"), text(o, "name")
	value, _ := o["value"].(object)
	switch component {
	case "policy", "operator_policy":
		m.policy(name, value, component == "operator_policy")
	case limitsComponent:
		host, _ := m.f.View().Host(m.vhost)
		m.once("the virtual host's limit", len(host.Limits) > 0, func() error {
			if err := checkHostLimits(o["value"]); err != nil {
				return err
			}
			return m.updateHost(m.call, m.vhost, func(tx *front.Tx) error {
				setHostLimits(tx, m.vhost, value, false)
				return nil
			})
		})
	default:
		key, subject := topology.ParameterKey(m.vhost, component, name), fmt.Sprintf("%s %q", component, name)
		_, exists := m.f.Core().Cluster().Get(key)
		m.once(subject, exists, func() error {
			if err := checkImportedParameter(m.vhost, o); err != nil {
				return err
			}
			raw, err := json.Marshal(o["value"])
			return m.create(core.Change{Key: key, Value: raw}, err)
		})
		stored, exists := m.f.Core().Cluster().Get(key)
		p := topology.Parameter{VHost: m.vhost, Component: component, Name: name, Value: stored.Value}
		if exists && slices.Contains(transfer.Components, component) && !transfer.ConsentOf(m.f.Core().Cluster(), p).Given {
			m.result.Warnings = append(m.result.Warnings, subject+" was imported, but stays stopped until you start it")
		}
	}
}

// declareAll declares the entries of a section concurrently, and returns the error for each of them.
func (m *merger) declareAll(section string, list []object, method func(object, string) (wire.Method, error)) []error {
	errs := make([]error, len(list))
	slots := make(chan struct{}, declarers)
	var running sync.WaitGroup
	for i, o := range list {
		request, err := method(o, m.vhost)
		if err == nil && request != nil {
			err = checkEntry(section, o, "", nil) // a refused declaration would be logged at every attempt
		}
		if errs[i] = err; err != nil || request == nil {
			continue
		}
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			d := declarer{f: m.f, client: m.call.info()}
			defer d.close()
			errs[i] = d.declare(m.call.Context(), m.vhost, request)
		})
	}
	running.Wait()
	for i, err := range errs {
		if err != nil {
			m.warn(describeEntry(section, list[i]), err)
		}
	}
	return errs
}

func describeEntry(section string, o object) string {
	if section == "bindings" {
		return fmt.Sprintf("binding from exchange %q to %s %q with key %q",
			text(o, "source"), text(o, "destination_type"), text(o, "destination"), text(o, "routing_key"))
	}
	return fmt.Sprintf("%s %q", section[:len(section)-1], text(o, "name"))
}

// bindings imports each binding once for the local exchange and queue that it connects.
func (m *merger) bindings(list []object) {
	var added []object
	var ids []uint64
	for _, o := range list {
		var destination any
		if name := text(o, "destination"); text(o, "destination_type") == "queue" {
			if q := m.f.View().Queue(m.vhost, name); q != nil {
				destination = q.Stream.ID
			}
		} else if x := m.f.View().Exchange(m.vhost, name); x != nil {
			destination = x.Revision
		}
		source := m.f.View().Exchange(m.vhost, text(o, "source"))
		if source == nil || destination == nil {
			m.warn(describeEntry("bindings", o), errors.New("its source or destination does not exist"))
			continue
		}
		id := entryID(describeEntry("bindings", o), o["arguments"], source.Revision, destination)
		if m.before[id] {
			m.result.Imported[id] = true
		} else {
			added, ids = append(added, o), append(ids, id)
		}
	}
	for i, err := range m.declareAll("bindings", added, m.takeBinding) {
		if err == nil {
			m.result.Imported[ids[i]] = true
		}
	}
}
