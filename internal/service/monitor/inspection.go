package monitor

import (
	"context"
	"slices"
	"sync"
	"time"

	"trine/internal/util/uptime"
)

// Inspector is a Source whose warnings need data from other nodes, such as those about unread messages.
type Inspector interface {
	// Inspect returns the current warnings for the whole cluster. It may block. After an error, the previous ones remain.
	Inspect(ctx context.Context, s *Survey) ([]Warning, error)
}

const (
	inspectionTimeout = 30 * time.Second
	inspectionWait    = time.Second // the status must stay fast while nodes are down
	inspectionAgeMax  = time.Minute // for callers that do not wait, such as the console
	inspectionShare   = 20          // inspections take at most one part in this many of the time
)

// inspection holds the last warnings of the Inspectors. They run only while somebody requests the status.
type inspection struct {
	mu       sync.Mutex
	warnings map[int][]Warning // by the index of the source
	ended    time.Time
	took     time.Duration
	running  chan struct{} // closed when the current inspection ends; nil if there is none
}

// StartInspection begins to update the warnings of the Inspectors. It returns a function that waits for the result,
// until a second after the call. ProtocolWarnings then includes it.
func (s *Survey) StartInspection() (wait func(context.Context)) {
	done, deadline := s.inspect(0), uptime.Now().Add(inspectionWait)
	return func(ctx context.Context) {
		if done == nil {
			return
		}
		ctx, cancel := context.WithTimeout(ctx, deadline.Sub(uptime.Now()))
		defer cancel()
		select {
		case <-done:
		case <-ctx.Done():
		}
	}
}

// inspect starts an inspection unless the last one is recent. It returns a channel that is closed when the running one
// ends, or nil.
func (s *Survey) inspect(ageMax time.Duration) <-chan struct{} {
	in := &s.inspection
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.running == nil && (in.ended.IsZero() || uptime.Since(in.ended) >= max(ageMax, min(inspectionShare*in.took, inspectionAgeMax))) {
		in.running = make(chan struct{})
		go s.runInspectors()
	}
	return in.running
}

func (s *Survey) runInspectors() {
	in, began := &s.inspection, uptime.Now()
	ctx, cancel := context.WithTimeout(s.ctx, inspectionTimeout)
	defer cancel()
	var all sync.WaitGroup
	for i, source := range s.sources {
		if inspector, ok := source.(Inspector); ok {
			all.Go(func() {
				warnings, err := inspector.Inspect(ctx, s)
				in.mu.Lock()
				defer in.mu.Unlock()
				if err == nil {
					in.warnings[i] = warnings
				}
			})
		}
	}
	all.Wait()
	in.mu.Lock()
	defer in.mu.Unlock()
	close(in.running)
	in.running, in.ended, in.took = nil, uptime.Now(), uptime.Since(began)
}

// inspected returns the last warnings of the Inspectors, and starts to update them if they are old.
func (s *Survey) inspected() (all []Warning) {
	s.inspect(inspectionAgeMax)
	s.inspection.mu.Lock()
	defer s.inspection.mu.Unlock()
	for i := range s.sources {
		all = slices.Concat(all, s.inspection.warnings[i])
	}
	return all
}
