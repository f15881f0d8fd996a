package shares

import (
	"context"
	"slices"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/statemachine"
	"trine/internal/front/statemachine/host"
	"trine/internal/protocol/kafka/env"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/group"
	"trine/internal/protocol/kafka/sharegroup/store"
	"trine/internal/protocol/kafka/topics"
)

const (
	attemptTimeout = 3 * core.Second // for the answer of another node
	retryPause     = 50 * core.Millisecond
	retryTimeout   = 10 * core.Second // for all attempts on behalf of an operator or a group's coordinator
)

// States runs this node's state coordinators, and sends questions to those of any node. It is safe for concurrent use.
type States struct {
	node   *env.Node
	topics *topics.Manager
	hosts  *host.Hosts
}

// NewStates returns the state coordinators of a node. Service.PartitionChanged starts them.
func NewStates(node *env.Node, manager *topics.Manager) *States {
	topicExists := func(id [16]byte) bool { return manager.GetByID(id) != nil }
	return &States{node, manager, host.New(host.Config{Name: "share group state", Self: node.ID,
		Log:     func() front.Log { return node.Core.Log() },
		Machine: func(int32) statemachine.Machine { return store.New(topicExists) },
		Refuse:  func(any, error) any { return &store.Answer{Fault: store.Elsewhere} },
		Now:     node.Now, Later: node.Later, Logger: node.Log})}
}

// Close stops the coordinators, and waits for them.
func (st *States) Close() { st.hosts.Close() }

// ReadStored loads a partition of the state topic without its coordinator, and calls visit for each state.
func (st *States) ReadStored(ctx context.Context, index int32, stream *core.Stream, visit func(store.Key, *store.State)) error {
	return st.hosts.Observe(ctx, index, stream, func(m statemachine.Machine) { m.(*store.Store).Each(visit) })
}

// ask makes one attempt to reach the coordinator of a state. The fault store.Elsewhere means that the caller should retry.
func (st *States) ask(q *store.Question, done func(store.Answer)) {
	retry := func() { done(store.Answer{Fault: store.Elsewhere}) }
	t := st.topics.Get(topics.ShareGroupState)
	if t == nil {
		st.node.Cluster().Sync(func(err error) {
			switch {
			case err != nil || st.topics.Exists(topics.ShareGroupState):
				retry()
			case q.Op == store.Begin:
				st.topics.CreateInternal(topics.ShareGroupState, func(error) { retry() })
			default:
				done(store.Answer{Fault: store.Missing})
			}
		})
		return
	}
	index := t.CoordinatorPartition(q.Key.String())
	if st.askLocal(index, q, func(a *store.Answer) { done(*a) }) {
		return
	}
	stream := t.Stream(index)
	if stream == nil {
		st.node.Go(retry)
		return
	}
	st.node.Core.Log().Ask(core.Question{Stream: stream.ID, Body: q.Encode(), WaitMax: attemptTimeout}, func(body []byte, err error) {
		var a store.Answer
		if err != nil || a.Decode(body) != nil {
			retry()
			return
		}
		done(a)
	})
}

// askLocal reports false, and does not call done, if the coordinator of a partition is not on this node.
func (st *States) askLocal(index int32, q *store.Question, done func(*store.Answer)) bool {
	coordinator := st.hosts.Get(index)
	if coordinator != nil {
		coordinator.Ask(statemachine.Event{Key: q.Key.String(), What: q}, func(a any) { done(a.(*store.Answer)) })
	}
	return coordinator != nil
}

// AnswerNode answers the question of another node about a partition of the state topic.
func (st *States) AnswerNode(stream *core.Stream, body []byte, done func([]byte, error)) {
	var q store.Question
	if err := q.Decode(body); err != nil {
		done(nil, err)
		return
	}
	respond := func(a *store.Answer) { done(a.Encode(), nil) }
	if _, index, _ := topics.SplitStreamName(stream.Name); !st.askLocal(index, &q, respond) {
		respond(&store.Answer{Fault: store.Elsewhere})
	}
}

// askWithRetries is like ask, but retries for up to retryTimeout.
func (st *States) askWithRetries(q *store.Question, done func(store.Answer)) {
	deadline := st.node.Now().Mono + retryTimeout
	var attempt func()
	attempt = func() {
		st.ask(q, func(a store.Answer) {
			if a.Fault != store.Elsewhere || st.node.Now().Mono >= deadline {
				done(a)
				return
			}
			st.node.After(retryPause, attempt)
		})
	}
	attempt()
}

// Apply creates, resets or deletes the states of a group. It calls done with an error code for each partition, of which
// there must be at least one.
func (st *States) Apply(change group.States, done func(codes []int16)) {
	codes := make([]int16, len(change.Parts))
	var finished atomic.Int32
	for i, p := range change.Parts {
		if p.Start == store.NoStart && addedPartition(p.Partition, change.Reads.Of(p.Topic), st.topics.GetByID(p.Topic).Stream) {
			p.Start = 0
		}
		st.applyOne(&change, p, func(fault store.Fault) {
			switch fault {
			case store.OK:
			case store.Elsewhere:
				codes[i] = errcode.CoordinatorNotAvailable
			default:
				codes[i] = errcode.UnknownServerError
			}
			if int(finished.Add(1)) == len(codes) {
				done(codes)
			}
		})
	}
}

// addedPartition reports whether a partition was added to its topic after those that a share group reads. The group
// reads it from its beginning: with "latest", it would skip what is written before its first fetch (KAFKA-20742).
func addedPartition(partition int32, read []int32, stream func(int32) *core.Stream) bool {
	if len(read) == 0 || slices.Contains(read, partition) {
		return false
	}
	added, last := stream(partition), stream(read[len(read)-1])
	return added != nil && last != nil && added.Created > last.Created
}

func (st *States) applyOne(change *group.States, p group.StatePart, done func(store.Fault)) {
	leaderEpoch := st.topics.GetByID(p.Topic).Stream(p.Partition).History().Epoch
	write := &store.Question{Op: store.Begin, Key: store.Key{Group: change.Group, Topic: p.Topic, Partition: p.Partition},
		State: store.State{Epoch: change.Epoch, Start: p.Start, Leader: leaderEpoch}}
	if change.Delete {
		write.Op = store.Delete
	} else if p.Start == store.NoStart { // this replaces no state, so it needs no version
		st.askWithRetries(write, func(a store.Answer) { done(a.Fault) })
		return
	}
	st.askWithRetries(&store.Question{Op: store.Read, Key: write.Key}, func(current store.Answer) {
		switch {
		case current.Fault == store.Missing && change.Delete:
			done(store.OK)
			return
		case current.Fault == store.OK:
			write.Version, write.Created = current.Version, current.Created
		case current.Fault != store.Missing:
			done(current.Fault)
			return
		}
		st.askWithRetries(write, func(a store.Answer) {
			if a.Fault == store.StaleState { // a leader has written in the meantime, or the first answer was lost
				st.node.After(retryPause, func() { st.applyOne(change, p, done) })
				return
			}
			done(a.Fault)
		})
	})
}
