package amqp

import (
	"encoding/base64"
	"fmt"
	"io"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/front/interop/sharing"
	"trine/internal/protocol/amqp/topology"
)

// What is declared, by shorter names.
type (
	queue    = topology.Queue
	exchange = topology.Exchange
	label    = topology.Label
)

const (
	classic  = topology.Classic
	quorum   = topology.Quorum
	streamed = topology.Stream
)

// generated draws a name that nobody else has.
func generated(r io.Reader, prefix string) string {
	var b [16]byte
	if _, err := io.ReadFull(r, b[:]); err != nil {
		panic(fmt.Sprintf("failed to generate a random name: %v", err)) // crypto/rand does not fail
	}
	return prefix + base64.RawURLEncoding.EncodeToString(b[:])
}

// documents takes changes of documents, on the node's loop.
func (f *Front) documents(ds []core.Document) {
	policies, gone := f.view.Documents(ds)
	if policies {
		if f.view.ApplyRules() {
			f.ackTimesChanged()
		}
		f.applyPolicies()
	}
	f.hostsGone(gone)
	for _, d := range ds {
		if strings.HasPrefix(d.Key, topology.CountPrefix) {
			f.tally.Set(d)
		}
	}
	f.publishTally() // where a limit is new
}

// streamChanged takes a change of a stream, on the node's loop.
func (f *Front) streamChanged(s *core.Stream, gone bool) {
	known := f.view.StreamChanged(s, gone)
	if gone && s.Role != core.RoleOwn {
		return // the link removes its bindings
	}
	if gone {
		f.sweep(s.Name, sweepTries, func() []core.Change { return f.view.Sweep(s) })
	} else if known {
		f.homeChanged(s)
		f.leaderChanged(s)
		if s.Leader != 0 && f.later[s.Name] {
			delete(f.later, s.Name)
			vhost, name, _ := topology.CutName(s.Name, topology.StreamPrefix)
			f.recheck(vhost, name)
		}
	} else if f.departed(s.Owner) {
		f.removeAbandoned(s)
	}
}

// shared takes a change of what another protocol shares, on the node's loop. Who reads what is shared
// no longer does so no longer either.
func (f *Front) shared(v *sharing.View, gone bool) {
	left := f.view.Shared(v, gone)
	for _, q := range left {
		f.sweep(q.Name, sweepTries, func() []core.Change { return f.view.SweepQueue(q.VHost, q.Name, q.Stream.ID) })
	}
	if gone {
		f.sweep(v.Name, sweepTries, func() []core.Change { return f.view.SweepShared(v.Name) })
	}
	if len(left) == 0 {
		return
	}
	f.endConsumers(func(cs *consumer) bool {
		return slices.ContainsFunc(left, func(q *queue) bool { return cs.queue.Name == q.Name && cs.queue.Stream.ID == q.Stream.ID })
	})
}

// sweep removes the bindings of what went by itself. One node does so.
func (f *Front) sweep(name string, tries int, find func() []core.Change) {
	changes := find()
	if len(changes) == 0 || !f.caretaker() {
		return
	}
	f.core.Cluster().Put(changes, func(_ core.Revision, err error) {
		switch k := core.KindOf(err); {
		case k == core.Conflict && tries > 0: // some were made anew, for another of that name
			f.core.Cluster().Sync(func(error) { f.sweep(name, tries-1, find) })
		case k != core.OK && k != core.Conflict && k != core.NotExist && k != core.NotWritable:
			f.log.Warn("failed to remove bindings of deleted queue or exchange", "front", "amqp", "name", name, "err", err)
		}
	})
}

// sweepTries is how often bindings may change while what is left of them is removed.
const sweepTries = 5

// applyPolicies makes every queue what the policies now say. One node does so.
func (f *Front) applyPolicies() {
	if !f.caretaker() {
		return
	}
	for _, a := range f.view.Alterations() {
		if a.Queue != nil || a.Policy != nil || a.Keep != nil || a.At != nil {
			f.alter(a)
		}
		if a.Dating != nil {
			f.ifEmpty(a.Dating)
		}
	}
}

// ifEmpty gives a queue the time to live that a policy says, where it has no message.
func (f *Front) ifEmpty(q *queue) {
	f.core.Queue().Inspect(q.Stream.ID, func(i core.QueueInfo, err error) {
		if err != nil || i.Ready+i.Lent > 0 {
			return
		}
		if a, changed := f.view.Emptied(q); changed {
			f.alter(a)
		}
	})
}

// recheck makes a queue that was declared just now what the policies say, where one was put
// that this node did not know yet: whoever applied it did not know the queue.
func (f *Front) recheck(vhost, name string) {
	f.core.Cluster().Sync(func(err error) {
		if a, changed := f.view.Alteration(vhost, name); err == nil && changed {
			f.alter(a)
		}
	})
}

func (f *Front) alter(a topology.Alteration) {
	f.core.Streams().Alter(a.Stream, a.Alteration, func(_ *core.Stream, err error) {
		if core.KindOf(err) == core.Refused { // it would drop the last living copy: once there is a leader
			if f.later == nil {
				f.later = map[string]bool{}
			}
			f.later[a.Stream] = true
		}
		if k := core.KindOf(err); err != nil && k != core.NotExist && k != core.NotWritable {
			f.log.Warn("failed to apply policy", "front", "amqp", "stream", a.Stream, "err", err)
		}
	})
}
