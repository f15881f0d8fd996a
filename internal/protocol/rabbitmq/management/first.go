package management

import (
	"context"
	"crypto/rand"
	"slices"

	"trine/internal/core"
	"trine/internal/front/interop/sharing"
	"trine/internal/protocol/rabbitmq/model"
)

// First makes the first user and its virtual host, in a cluster that has no user but the installed one. It
// reports whether it did.
func (s *Server) First(ctx context.Context, u model.FirstUser) (bool, error) {
	c := internalCall(ctx)
	if err := s.keeper().Await(ctx); err != nil {
		return false, err
	}
	if err := s.sync(c); err != nil {
		return false, err
	}
	cs, err := s.known().FirstUser(u.Name, u.Password, u.VHost, rand.Reader)
	if err != nil || len(cs) == 0 {
		return false, err
	}
	if err := s.ensureHost(c, u.VHost); err != nil {
		return false, err
	}
	err = s.change(c, cs) // fails where another node did the same meanwhile: who asks again sees that
	return err == nil, err
}

// DefinedUsers returns the names of the users in a definitions file, or none if the file is invalid.
func DefinedUsers(file []byte) (names []string) {
	o, _ := Definitions(file)
	users, _ := listOf(o, "users")
	for _, u := range users {
		names = append(names, text(u, "name"))
	}
	return names
}

// ReplaceGuest replaces guest with the users of a definitions file if the cluster is new, and reports whether it did.
// It also creates vhost. The users change atomically, so a cluster whose first import is interrupted either is still new
// or has no default user. Errors are those of Import.
//
// A cluster that has queues or topics is not new, even if guest is its only user, because applications depend on guest.
func (s *Server) ReplaceGuest(ctx context.Context, file []byte, vhost string) (replaced bool, err error) {
	if err := s.keeper().Await(ctx); err != nil {
		return false, err
	}
	err = s.importAtStartup(ctx, file, func(c *call, o object) error {
		users, err := listOf(o, "users")
		if err != nil {
			return err
		}
		return s.retryConflicts(c, func() error {
			if slices.ContainsFunc(s.f.Core().Streams().List(""), func(st *core.Stream) bool { return !sharing.ObjectOf(st).Internal }) {
				return nil
			}
			known := s.known()
			changes, err := known.ReplaceDefaultUser(func() ([]core.Change, error) { return importedUsers(known, users, hashedBy(o)) })
			if err != nil || len(changes) == 0 {
				return err
			}
			if err := s.ensureHost(c, vhost); err != nil {
				return err
			}
			err = s.changeIfCurrent(c, changes)
			replaced = err == nil
			return err
		})
	})
	return replaced, err
}

// ensureHost creates a virtual host unless it exists.
func (s *server) ensureHost(c *call, name string) error {
	if s.f.View().HasHost(name) {
		return nil
	}
	return s.takeHosts(c, []object{{"name": name}})
}
