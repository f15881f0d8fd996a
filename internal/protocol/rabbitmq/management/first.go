package management

import (
	"context"
	"crypto/rand"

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
	if !s.f.View().HasHost(u.VHost) {
		if err := s.takeHosts(c, []object{{"name": u.VHost}}); err != nil {
			return false, err
		}
	}
	err = s.change(c, cs) // fails where another node did the same meanwhile: who asks again sees that
	return err == nil, err
}
