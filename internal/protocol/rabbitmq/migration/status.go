package migration

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/service/links"
	"trine/internal/util/english"
)

// Status implements links.Runner. It reports the last poll, and does not contact the source.
func (r *runner) Status(context.Context) (links.Status, error) {
	v := r.view()
	status := links.Status{Phase: v.state.Phase, Paused: v.state.Paused, Peer: r.config.From, Ready: v.ready,
		Connected: v.snapshot != nil && v.err == nil, LagMs: -1, Backlog: -1}
	if v.err != nil {
		status.Error = v.err.Error()
	}
	if v.state.Phase == phaseDraining {
		status.Warnings = append(status.Warnings, "the cutover is not complete: "+v.drainStatus())
	}
	if v.state.Late > 0 {
		status.Warnings = append(status.Warnings, "moved "+english.Count(v.state.Late, "message")+" that arrived on the source after the cutover")
	}
	s := v.snapshot
	if s == nil {
		return status, nil
	}
	status.ContactAt = core.Stamp(front.TimeOf(r.Front.Core().Cluster(), s.at).UnixMilli())
	status.Total, status.Backlog = len(s.queues), s.backlog()
	if status.Backlog == 0 && status.Connected {
		status.LagMs = 0
	}
	if !s.hasClients {
		status.Warnings = append(status.Warnings, unknownClients)
	}
	status.Warnings = slices.Concat(status.Warnings, s.publisherFindings(), v.warnings)
	for name, q := range s.queues {
		status.Objects = append(status.Objects, r.describeQueue(v, name, q))
	}
	slices.SortFunc(status.Objects, func(a, b links.Object) int {
		return cmp.Or(cmp.Compare(b.Problem, a.Problem), cmp.Compare(b.Backlog, a.Backlog),
			cmp.Compare(len(b.State), len(a.State)), cmp.Compare(a.Name, b.Name)) // a longer state lists clients
	})
	return status, nil
}

const unknownClients = "the source's clients are unknown, because its management statistics are disabled"

func (r *runner) describeQueue(v *view, name string, q *sourceQueue) links.Object {
	o := links.Object{Name: "queue " + name, Backlog: q.messages, State: "idle"}
	switch mover := v.movers[name]; {
	case q.excluded != "":
		o.State = fmt.Sprintf("not linked (%s)", q.excluded)
	case v.state.Paused:
		o.State = "paused"
	case q.outage() != "":
		o.State, o.Problem = "unavailable", "the queue "+q.outage()
	case mover == nil:
		o.State, o.Problem = "not linked", r.localProblem(name)
	default:
		if mover.consuming.Load() {
			o.State = "consuming"
		}
		if reason, normal := mover.problem(); normal {
			o.State = reason
		} else {
			o.Problem = reason
		}
	}
	if clients := q.clients(); clients != "" {
		o.State += "; on the source: " + clients
	}
	return o
}

// clients describes the clients that use a queue on the source, or returns "".
func (q *sourceQueue) clients() string {
	var parts []string
	if len(q.consumers) > 0 {
		parts = append(parts, summarize("consumer", q.consumers))
	}
	if q.receiving {
		parts = append(parts, "active publishers")
	}
	return strings.Join(parts, " and ")
}

// backlog returns the number of messages in the queues that can be linked, or -1 if a number is missing.
func (s *snapshot) backlog() (total int64) {
	for _, q := range s.queues {
		if q.excluded == "" && q.uncounted() != "" {
			return -1
		} else if q.excluded == "" {
			total += q.messages
		}
	}
	return total
}
