package backup

import (
	"context"
	"errors"
	"net/http"
	"time"

	"trine/internal/core"
	"trine/internal/service/auth"
	"trine/internal/util/ctxtime"
)

// How long a node's disk keeps what is settled, and how often that request is renewed.
const (
	keepFor   = 30 * time.Second
	keepAgain = 5 * time.Second
)

func (s *Server) keep(r *http.Request) (any, error) {
	return struct{}{}, awaitDone(r.Context(), func(done func(error)) { s.c.KeepSettled(core.Time(keepFor), done) })
}

// keepOnAll tells every live node that stores messages to keep what is settled. An error of kind Invalid means
// that repeating the call cannot help.
func (s *Server) keepOnAll(ctx context.Context) error {
	for _, n := range s.c.Cluster().Nodes() {
		if !n.Alive || n.Witness {
			continue
		}
		var err error
		if n.Self {
			_, err = s.keep((&http.Request{}).WithContext(ctx))
		} else {
			_, err = s.nodes.Ask(ctx, n, http.MethodPost, Path+"/keep")
		}
		if err != nil {
			return keepError(n, err)
		}
	}
	return nil
}

// keepError explains why a node did not accept the request to keep settled messages.
func keepError(n core.NodeInfo, err error) error {
	const op = "back up"
	if e, ok := errors.AsType[*auth.StatusError](err); ok && e.Code == http.StatusUnauthorized {
		return invalid(op, "node %d rejected this node's signed request; check that their clocks differ by less than a minute", n.Node)
	}
	return core.Fail(op, core.Unavailable, "node %d did not respond: %v", n.Node, err)
}

// keepTries is how often an unreachable node is asked. By then the cluster has declared it failed.
const keepTries = 20

// checkNodes calls keepOnAll until it succeeds, so it also verifies that every node can take part in a backup.
func (s *Server) checkNodes(ctx context.Context) error {
	for try := 1; ; try++ {
		err := s.keepOnAll(ctx)
		if err == nil || core.KindOf(err) == core.Invalid || try > keepTries {
			return err
		}
		if ctxtime.Sleep(ctx, retryEvery) != nil {
			return context.Cause(ctx)
		}
	}
}

// keepSettled has all disks keep what is settled until stop is called.
func (s *Server) keepSettled(ctx context.Context) (stop func(), err error) {
	if err := s.checkNodes(ctx); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	go func() { // ends with stop
		for ctxtime.Sleep(ctx, keepAgain) == nil {
			_ = s.keepOnAll(ctx) // a node that does not answer is not read from either
		}
	}()
	return cancel, nil
}
