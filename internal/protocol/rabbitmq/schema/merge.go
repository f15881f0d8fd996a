package schema

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/operations"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/transfer"
	"trine/internal/service/auth"
)

// Merged is the result of Merge.
type Merged struct {
	Imported map[uint64]bool // identifies the entries that must not be imported again
	Warnings []string        // about entries that were not imported; sorted
}

// Merge adds another broker's definitions to a virtual host, and can be repeated as they change. Unlike an import, it
// replaces nothing that an operator has set, starts no shovels or upstreams, and skips the entries that it cannot import.
//
// If lists has the section "all_users", which includes those without access to the virtual host, the users that came
// from the other broker follow its changes of passwords, and are deleted with their originals.
//
// imported is from the previous result. Those entries stay deleted if an operator has deleted them here, except for
// queues and exchanges, which return together with their bindings.
func Merge(ctx context.Context, s *operations.Service, vhost string, lists map[string][]object, imported map[uint64]bool) (Merged, error) {
	m := &merger{Service: s, ctx: ctx, vhost: vhost, before: imported, trusted: map[string]bool{},
		result: Merged{Imported: map[uint64]bool{}}}
	if err := s.Sync(ctx); err != nil {
		return Merged{}, errors.New(apijson.Reason(err))
	}
	if !s.Front.View().HasHost(vhost) {
		return Merged{}, fmt.Errorf("virtual host %q was deleted on this cluster", vhost)
	}
	m.known = s.Users()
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
		{"parameters", func(o object) { m.setting("parameters", o) }},
		{"policies", func(o object) { m.setting("policies", o) }},
	} {
		for _, o := range lists[step.section] {
			step.merge(o)
		}
	}
	m.declareAll("exchanges", lists["exchanges"])
	m.declareAll("queues", lists["queues"])
	m.bindings(lists["bindings"])
	slices.Sort(m.result.Warnings)
	return m.result, nil
}

// merger is the state of one call of Merge.
type merger struct {
	*operations.Service
	ctx     context.Context
	vhost   string
	known   *auth.Snapshot
	before  map[uint64]bool
	trusted map[string]bool // users who are the same on both brokers, and whose permissions can thus be imported
	result  Merged
}

func (m *merger) warn(subject string, err error) {
	_, message := apijson.Describe(err)
	m.result.Warnings = append(m.result.Warnings, subject+" was not imported: "+message)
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

func (m *merger) user(o object) {
	name := apijson.Text(o, "name")
	if name == "guest" { // its password is well known, so it must not return where the operator has deleted it
		return
	}
	subject, hash := fmt.Sprintf("user %q", name), apijson.Text(o, "password_hash")
	account, exists := m.known.Account(name)
	wasImported := m.before[entryID(subject)]
	if exists && (operations.EncodeUser(account)["password_hash"] != hash || hash == "" && !wasImported) {
		m.result.Warnings = append(m.result.Warnings,
			subject+" already exists with a different password hash; its password and permissions are not imported")
		if wasImported {
			m.result.Imported[entryID(subject)] = true
		}
		return
	}
	done := m.once(subject, exists, func() error { return m.create("users", o) })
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
		originals[apijson.Text(o, "name")] = o
	}
	for _, a := range m.known.Accounts() {
		hash, original := operations.EncodeUser(a)["password_hash"], originals[a.Name]
		if !m.before[passwordID(a.Name, hash)] {
			continue
		}
		if original == nil || apijson.Text(original, "password_hash") != hash {
			err := m.followUser(a.Name, hash, original)
			if err != nil {
				m.warn(fmt.Sprintf("the new password or the deletion of user %q", a.Name), err)
			} else if original == nil {
				continue
			} else {
				hash = apijson.Text(original, "password_hash")
			}
		}
		m.result.Imported[passwordID(a.Name, hash)] = true
	}
	m.known = m.Users()
}

// followUser copies the password from original, or deletes the user if original is nil. The user must still have oldHash.
func (m *merger) followUser(name string, oldHash any, original object) error {
	return m.session().Update(m.ctx, func(tx *front.Tx) error {
		known := m.Users()
		a, exists := known.Account(name)
		if !exists || operations.EncodeUser(a)["password_hash"] != oldHash {
			return errors.New("the user was changed on this cluster")
		}
		changes := known.RemoveUsers(name)
		if original != nil {
			u, err := operations.DecodeUser(name, object{"password_hash": apijson.Text(original, "password_hash"),
				"hashing_algorithm": original["hashing_algorithm"]}, auth.Algorithms[0])
			if err != nil {
				return err
			}
			u.RemovePassword, changes = len(u.Hash.Salted) == 0, make([]core.Change, 1)
			if changes[0], err = u.Change(known); err != nil {
				return err
			}
		}
		known.Apply(tx, changes...)
		return m.Gate().KeepAdministrator(tx, changes)
	})
}

// grant imports a permission of a trusted user.
func (m *merger) grant(subject, user string, exists bool, create func() error) {
	if m.trusted[user] || m.before[entryID(subject)] {
		m.trusted[user] = m.once(subject, exists, create) && m.trusted[user]
	}
}

func (m *merger) topicPermission(o object) {
	user, exchange := apijson.Text(o, "user"), apijson.Text(o, "exchange")
	m.grant(fmt.Sprintf("topic permission of user %q for exchange %q", user, exchange), user,
		m.known.Topic(user, m.vhost, exchange) != nil, func() error { return m.create("topic_permissions", o) })
}

func (m *merger) permission(o object) {
	user := apijson.Text(o, "user")
	exists := slices.ContainsFunc(m.known.Grants(), func(g auth.Grant) bool { return g.User == user && g.Tenant == m.vhost })
	if user == "guest" && !exists {
		m.warn(`permission of user "guest"`, errors.New("guest is never imported"))
	}
	m.grant(fmt.Sprintf("permission of user %q", user), user, exists,
		func() error { return m.create("permissions", o) })
}

func describeEntry(section string, o object) string {
	if section == "bindings" {
		return fmt.Sprintf("binding from exchange %q to %s %q with key %q",
			apijson.Text(o, "source"), apijson.Text(o, "destination_type"), apijson.Text(o, "destination"), apijson.Text(o, "routing_key"))
	}
	return fmt.Sprintf("%s %q", section[:len(section)-1], apijson.Text(o, "name"))
}

// bindings imports each binding once for the local exchange and queue that it connects.
func (m *merger) bindings(list []object) {
	var added []object
	var ids []uint64
	for _, o := range list {
		var destination any
		if name := apijson.Text(o, "destination"); apijson.Text(o, "destination_type") == "queue" {
			if q := m.Front.View().Queue(m.vhost, name); q != nil {
				destination = q.Stream.ID
			}
		} else if x := m.Front.View().Exchange(m.vhost, name); x != nil {
			destination = x.Revision
		}
		source := m.Front.View().Exchange(m.vhost, apijson.Text(o, "source"))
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
	for i, err := range m.declareAll("bindings", added) {
		if err == nil {
			m.result.Imported[ids[i]] = true
		}
	}
}

// CreateVHostChanges returns the changes that create a virtual host from its definition, or none if it exists.
func CreateVHostChanges(ctx context.Context, service *operations.Service, name string, definition object, by auth.Principal) ([]core.Change, error) {
	if service.Front.View().HasHost(name) {
		return nil, nil
	}
	s := internalSession(service, operations.Migration)
	var changes []core.Change
	v, err := operations.DecodeVHost(name, definition)
	if err == nil {
		err = s.ClearVHostName(ctx, name)
	}
	if s.Caller = by; err == nil {
		changes, err = front.Preview(s.Cluster(), func(tx *front.Tx) error { return operations.CreateVHostIn(s, tx, v) })
	}
	if err != nil {
		return nil, errors.New(apijson.Reason(err))
	}
	return changes, nil
}

func (m *merger) session() *operations.Session {
	return internalSession(m.Service, operations.Migration)
}

func (m *merger) decode(section string, o object) (operations.Entry, error) {
	return decoder{operations.Migration, m.vhost, auth.Algorithms[0]}.entry(section, o)
}

// plan returns the action that creates an entry. It fails if a user, a permission or a setting exists.
func (m *merger) plan(section string, o object) (*operations.Op, error) {
	entry, err := m.decode(section, o)
	if err != nil || entry == nil {
		return new(operations.Op), err
	}
	return (&file{entries: []operations.Entry{entry}, mode: operations.Create}).plan(m.ctx, m.session())
}

// create stores a user, a permission or a setting unless it exists.
func (m *merger) create(section string, o object) error {
	op, err := m.plan(section, o)
	if err == nil {
		err = op.Apply(m.ctx)
	}
	m.known = m.Users()
	return err
}

// setting imports a policy or a parameter. The subjects identify what was imported, so they must not change.
func (m *merger) setting(section string, o object) {
	create := func() error { return m.create(section, o) }
	exists := func(key string) bool {
		_, ok := m.Cluster().Get(key)
		return ok
	}
	switch entry, _ := m.decode(section, o); e := entry.(type) { // create reports the error
	case operations.Policy:
		m.once(fmt.Sprintf("%s %q", e.Subject().Kind, e.Name), exists(e.Key()), create)
	case operations.Limits:
		host, _ := m.Front.View().Host(m.vhost)
		m.once("the virtual host's limit", len(host.Limits) > 0, create)
	case operations.Parameter:
		subject := fmt.Sprintf("%s %q", e.Component, e.Name)
		m.once(subject, exists(e.Key()), create)
		stored, exists := m.Cluster().Get(e.Key())
		p := topology.Parameter{VHost: m.vhost, Component: e.Component, Name: e.Name, Value: stored.Value}
		if exists && slices.Contains(transfer.Components, e.Component) && !transfer.ConsentOf(m.Cluster(), p).Given {
			m.result.Warnings = append(m.result.Warnings, subject+" was imported, but stays stopped until you start it")
		}
	}
}

// declarers is the most entries that a migration declares at a time.
const declarers = 256

// declareAll declares the entries of a section concurrently, and returns the error for each of them.
func (m *merger) declareAll(section string, list []object) []error {
	errs := make([]error, len(list))
	var running errgroup.Group
	running.SetLimit(declarers)
	for i, o := range list {
		op, err := m.plan(section, o)
		if errs[i] = err; err == nil && len(op.Plan().Changes) > 0 {
			running.Go(func() error {
				errs[i] = op.Apply(m.ctx)
				return nil
			})
		}
	}
	_ = running.Wait() // the errors are in errs
	for i, err := range errs {
		if err != nil {
			m.warn(describeEntry(section, list[i]), err)
		}
	}
	return errs
}
