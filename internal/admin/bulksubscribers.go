package admin

import (
	"context"
	"errors"
	"sync"

	"trine/internal/front/bulk"
	"trine/internal/front/socket"
)

// subscribers tracks the open subscriptions, so that operators can list and close them like connections.
type subscribers struct {
	open sync.Map // subscriber by client ID
}

type subscriber struct {
	bulk.Subscription
	cancel context.CancelCauseFunc
}

// add lists a subscription until remove is called. Calling cancel must end the subscription.
func (s *subscribers) add(sub bulk.Subscription, cancel context.CancelCauseFunc) (remove func()) {
	id := sub.Client().ID
	s.open.Store(id, subscriber{sub, cancel})
	return func() { s.open.Delete(id) }
}

func (s *subscribers) clients() (all []socket.Client) {
	for _, sub := range s.open.Range {
		all = append(all, sub.(subscriber).Client())
	}
	return all
}

// end ends a subscription with a reason for its client, and reports whether it was open.
func (s *subscribers) end(id uint64, reason string) bool {
	sub, ok := s.open.Load(id)
	if ok {
		sub.(subscriber).cancel(errors.New("subscription ended: " + reason))
	}
	return ok
}
