package bulkapi

import (
	"context"
	"errors"
	"sync"

	"trine/internal/front/socket"
	"trine/internal/service/bulk"
)

// Subscribers tracks the open subscriptions, so that operators can list and close them like connections.
// The zero value is ready to use.
type Subscribers struct {
	open sync.Map // subscriber by client ID
}

type subscriber struct {
	bulk.Subscription
	cancel context.CancelCauseFunc
}

// add lists a subscription until remove is called. Calling cancel must end the subscription.
func (s *Subscribers) add(sub bulk.Subscription, cancel context.CancelCauseFunc) (remove func()) {
	id := sub.Client().ID
	s.open.Store(id, subscriber{sub, cancel})
	return func() { s.open.Delete(id) }
}

// Clients returns one client for each open subscription.
func (s *Subscribers) Clients() (all []socket.Client) {
	for _, sub := range s.open.Range {
		all = append(all, sub.(subscriber).Client())
	}
	return all
}

// End ends a subscription with a reason for its client, and reports whether it was open.
func (s *Subscribers) End(id uint64, reason string) bool {
	sub, ok := s.open.Load(id)
	if ok {
		sub.(subscriber).cancel(errors.New("subscription ended: " + reason))
	}
	return ok
}
