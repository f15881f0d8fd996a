package management

import (
	"context"
	"crypto/rand"
	"slices"

	"trine/internal/core"
	"trine/internal/front"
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
	var created bool
	err := s.update(c, func(tx *front.Tx) error {
		known := s.known()
		cs, err := known.FirstUser(u.Name, u.Password, u.VHost, rand.Reader)
		if created = len(cs) > 0; !created {
			return err
		}
		known.Apply(tx, cs...)
		return s.ensureHost(c, u.VHost)
	})
	return created && err == nil, err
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
// or has no default user. Errors are those of ImportIfChanged.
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
		return s.update(c, func(tx *front.Tx) error {
			replaced = false
			if slices.ContainsFunc(s.f.Core().Streams().List(""), func(st *core.Stream) bool { return !sharing.ObjectOf(st).Internal }) {
				return nil
			}
			known := s.known()
			err := known.ReplaceDefaultUser(tx, func() ([]core.Change, error) { return importedUsers(known, users, hashedBy(o)) })
			if replaced = len(tx.Changes()) > 0; !replaced {
				return err
			}
			return s.ensureHost(c, vhost)
		})
	})
	return replaced && err == nil, err
}

// ensureHost creates a virtual host unless it exists.
func (s *server) ensureHost(c *call, name string) error {
	if s.f.View().HasHost(name) {
		return nil
	}
	return s.takeHosts(c, []object{{"name": name}})
}
