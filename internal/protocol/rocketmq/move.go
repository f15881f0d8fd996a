package rocketmq

import (
	"cmp"
	"errors"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/service/forward"
)

// moveRetryInterval is the pause before a message that could not be moved is tried again.
const moveRetryInterval = 200 * core.Millisecond

// move stores a message of a topic in one target, and calls done with the result. It fails immediately if the target
// is known to be unavailable, and after the timeout if it does not respond. A later call for the same source and target
// waits for that write instead of repeating it.
func (f *Front) move(source *core.Forward, to forward.Target, timeout core.Time, done func(error)) {
	f.forwarder.Send(source, []forward.Target{to}, func(err error) {
		if !errors.Is(err, forward.ErrPending) || timeout <= 0 {
			done(err)
			return
		}
		f.after(moveRetryInterval, func(core.Now) { f.move(source, to, timeout-moveRetryInterval, done) })
	})
}

// moveToOwn is move for the first queue of a topic that the broker creates on demand.
func (f *Front) moveToOwn(source *core.Forward, topic, group string, m *content, timeout core.Time, done func(error)) {
	f.withOwnQueue(topic, group, 0, done, func(_ *topology.Queue, s *core.Stream) {
		f.move(source, forward.Target{Stream: s, Record: m.record(&slab{})[0]}, timeout, done)
	})
}

// withOwnQueue calls do with a queue that the broker creates on demand and its stream, or else failed.
func (f *Front) withOwnQueue(topic, group string, id int, failed func(error), do func(*topology.Queue, *core.Stream)) {
	found := func() bool {
		var s *core.Stream
		q := f.queueAt(topic, group, id)
		if q != nil {
			s = q.Stream.Load()
		}
		if s != nil {
			do(q, s)
		}
		return s != nil
	}
	if found() {
		return
	}
	f.view.Ensure(f.brokersOwn(topic, group), func(err error) {
		if !found() {
			failed(cmp.Or(err, error(&core.Error{Op: "deliver", Name: topic, Kind: core.Unavailable})))
		}
	})
}
