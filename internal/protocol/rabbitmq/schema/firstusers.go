package schema

import (
	"context"
	"crypto/rand"
	"slices"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop/sharing"
	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/operations"
	"trine/internal/service/auth"
)

// CreateFirstUser creates an administrator and its virtual host, if guest is the cluster's only user. It reports whether it did.
func CreateFirstUser(ctx context.Context, service *operations.Service, u model.FirstUser) (created bool, err error) {
	if err := service.Gate().Await(ctx); err != nil {
		return false, err
	}
	if err := service.Sync(ctx); err != nil {
		return false, err
	}
	s := internalSession(service, operations.Startup)
	err = s.Update(ctx, func(tx *front.Tx) error {
		known := s.Users()
		changes, err := known.FirstUser(u.Name, u.Password, u.VHost, rand.Reader)
		if created = len(changes) > 0; !created {
			return err
		}
		known.Apply(tx, changes...)
		return ensureVHost(ctx, service, u.VHost)
	})
	return created && err == nil, err
}

// ensureVHost creates a virtual host unless it exists.
func ensureVHost(ctx context.Context, service *operations.Service, name string) error {
	if service.Front.View().HasHost(name) {
		return nil
	}
	return (&file{entries: []operations.Entry{operations.VHost{Name: name}}}).apply(ctx, internalSession(service, operations.Startup))
}

// DefinedUsers returns the names of the users in a definitions file, or none if the file is invalid.
func DefinedUsers(file []byte) (names []string) {
	o, _ := Parse(file)
	users, _ := listOf(o, "users")
	for _, u := range users {
		names = append(names, apijson.Text(u, "name"))
	}
	return names
}

// ReplaceGuest replaces guest with the users of a definitions file if the cluster is new, and reports whether it did.
// It also creates vhost. The users change atomically, so a cluster whose first import is interrupted either is still new
// or has no default user. Errors are those of ImportIfChanged.
//
// A cluster that has queues or topics is not new, even if guest is its only user, because applications depend on guest.
func ReplaceGuest(ctx context.Context, service *operations.Service, file []byte, vhost string) (replaced bool, err error) {
	if err := service.Gate().Await(ctx); err != nil {
		return false, err
	}
	err = atStartup(ctx, service, file, func(s *operations.Session, o object) error {
		return s.Update(ctx, func(tx *front.Tx) error {
			replaced = false
			if slices.ContainsFunc(s.Front.Core().Streams().List(""), func(st *core.Stream) bool { return !sharing.ObjectOf(st).Internal }) {
				return nil
			}
			known := s.Users()
			err := known.ReplaceDefaultUser(tx, func() ([]core.Change, error) { return firstUsers(ctx, service, known, o, vhost) })
			if replaced = len(tx.Changes()) > 0; !replaced {
				return err
			}
			return ensureVHost(ctx, service, vhost)
		})
	})
	return replaced && err == nil, err
}

// firstUsers returns the changes that store the users of a file, unless the import of the rest would be refused.
func firstUsers(ctx context.Context, service *operations.Service, known *auth.Snapshot, o object, vhost string) (changes []core.Change, err error) {
	f, err := decode(o, "", operations.Startup)
	if err != nil {
		return nil, err
	}
	// A new cluster need not have an administrator, so the trial keeps guest as it is.
	trial := &file{entries: slices.DeleteFunc(slices.Clone(f.entries), func(e operations.Entry) bool {
		u, isUser := e.(operations.User)
		return isUser && u.Name == "guest"
	})}
	trial.entries = slices.Insert(trial.entries, 0, operations.Entry(operations.VHost{Name: vhost}))
	if _, err := trial.plan(ctx, internalSession(service, operations.Startup)); isRejection(err) {
		return nil, err
	}
	for _, u := range entriesOf[operations.User](f) {
		change, err := u.Change(known)
		if err != nil {
			return nil, &apijson.EntryError{Entry: operations.EntryName(u), Err: err}
		}
		changes = append(changes, change)
	}
	return changes, nil
}
