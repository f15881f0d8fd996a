package drill

import (
	"context"
	"fmt"
	"regexp"
	"sync"
	"time"
)

// Observation is what Trine reported while a partial fault was in place.
type Observation struct {
	Cause       string        `json:"cause,omitempty"`              // the first reason in status that names the fault
	Named       time.Duration `json:"named_ns,omitempty"`           // from the fault until a healthy node gave it; 0: never
	NamedBySick time.Duration `json:"named_by_target_ns,omitempty"` // the same for the broken node
	Moves       int           `json:"leader_moves"`                 // of all streams and the metadata
}

// causePattern returns the pattern of a status reason that names the fault, or nil if the
// fault is no single node's.
func causePattern(fault string, target int, t Topology) *regexp.Regexp {
	node := fmt.Sprintf(`nodes? (\d+(, | and ))*%d\b`, target)
	switch fault {
	case "disk-stall", "disk-flap":
		return regexp.MustCompile(node + `.*disk.* stalled`)
	case "disk-slow":
		return regexp.MustCompile(node + `.*(disk.* slow|slow disk)`)
	case "cut-one-way", "cut-pair":
		return regexp.MustCompile(node + `.* cannot reach|cannot reach ` + node)
	case "bucket-stall", "bucket-loss":
		return regexp.MustCompile(node + `: bucket .* unavailable`)
	case faultClock:
		return regexp.MustCompile(node + `.*clock|clock of ` + node)
	case "disk-slow-all":
		return nil
	}
	return regexp.MustCompile(fmt.Sprintf(`%s|\b%s\b`, node, zoneName(t.zone(target))))
}

func zoneName(zone int) string { return fmt.Sprintf("zone-%d", zone) }

// observe polls Trine's status and leaders until the returned function is called.
func (s *series) observe(ctx context.Context) (stop func() *Observation) {
	if !faultNamed(s.fault).Partial || s.o.Peer != "" {
		return func() *Observation { return nil }
	}
	ctx, cancel := context.WithCancel(ctx)
	var o Observation
	var running sync.WaitGroup
	leaders := map[string]int{}
	s.countMoves(ctx, leaders)
	running.Go(func() {
		for ; ctx.Err() == nil; sleep(ctx, 2*statusPollGap) {
			o.Moves += s.countMoves(ctx, leaders)
		}
	})
	if cause := causePattern(s.fault, s.seats.target, s.o.Topology); cause != nil {
		running.Go(func() { o.Cause, o.Named = s.awaitCause(ctx, s.seats.client, cause) })
		running.Go(func() { _, o.NamedBySick = s.awaitCause(ctx, s.seats.target, cause) })
	}
	return func() *Observation {
		cancel()
		running.Wait()
		return &o
	}
}

// awaitCause returns the first reason in a node's status that matches cause, and how long that took.
func (s *series) awaitCause(ctx context.Context, node int, cause *regexp.Regexp) (string, time.Duration) {
	for start := time.Now(); ctx.Err() == nil; sleep(ctx, statusPollGap) {
		h, _ := s.c.Status(ctx, node) // a node that does not respond names nothing
		for _, r := range h.Reasons {
			if cause.MatchString(r.Because) {
				return r.Because, time.Since(start)
			}
		}
	}
	return "", 0
}

// countMoves updates the last known leaders, and returns how many have changed.
func (s *series) countMoves(ctx context.Context, leaders map[string]int) (moves int) {
	all, _ := s.c.Streams(ctx, s.seats.client) // the next poll sees what a failed one missed
	if n, err := s.c.CatalogLeader(ctx); err == nil {
		all = append(all, Stream{Leader: n})
	}
	for _, st := range all {
		if st.Leader == 0 {
			continue
		}
		if was := leaders[st.Name]; was != 0 && was != st.Leader {
			moves++
		}
		leaders[st.Name] = st.Leader
	}
	return moves
}
