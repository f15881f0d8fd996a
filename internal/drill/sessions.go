package drill

import (
	"context"
	"fmt"
	"sync"
)

// session is one connection of a client that the drill reconnects itself.
type session struct {
	address string
	run     func(context.Context) error // returns when the connection has failed or the context ends
	close   func()
}

// sessions tracks the open connections of one mode's clients. It is safe for concurrent use.
type sessions struct {
	open sync.Map // the context.CancelFunc of each *session
}

// repeat connects to the first of the plan's nodes that accepts the client, and runs the session, until ctx ends.
func (s *sessions) repeat(ctx context.Context, p *plan, connect func(node int) (*session, error)) {
	for i := 0; ctx.Err() == nil; i++ {
		one, err := connect(p.at[i%len(p.at)])
		if err == nil {
			running, end := context.WithCancel(ctx)
			s.open.Store(one, end)
			err = one.run(running)
			s.open.Delete(one)
			end()
			one.close()
			i = -1
		}
		if err != nil && ctx.Err() == nil {
			p.ledger.Fail(said(err))
			sleep(ctx, backOffMax)
		}
	}
}

// moveTo ends the sessions with other addresses until there are none.
func (s *sessions) moveTo(ctx context.Context, address string) error {
	for {
		elsewhere := 0
		for one, end := range s.open.Range {
			if one.(*session).address != address {
				elsewhere++
				end.(context.CancelFunc)()
			}
		}
		if elsewhere == 0 {
			return nil
		}
		if sleep(ctx, backOffMax); ctx.Err() != nil {
			return fmt.Errorf("%d clients have not reconnected to %s: %w", elsewhere, address, ctx.Err())
		}
	}
}
