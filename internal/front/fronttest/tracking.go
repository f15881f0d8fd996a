package fronttest

import (
	"cmp"

	"trine/internal/core"
)

// Track updates and reads the named producers and stored offsets of a stream.
func (s streams) Track(r core.TrackRequest, done func(core.Tracking, error)) {
	b := s.b
	b.post(func() {
		t, err := b.track(&r)
		b.callFor(r.Stream, func() { done(t, err) })
	})
}

func (b *Broker) track(r *core.TrackRequest) (core.Tracking, error) {
	const op = "track"
	l, err := b.present(op, r.Stream, 0, false)
	switch err = cmp.Or(r.Validate().OrNil(), err); {
	case err != nil:
	case r.Flush:
		err = b.judge("flush", l.stream.Name)
	case l.queue != nil:
		err = failed(op, l.stream.Name, core.Invalid, "the stream is a queue")
	case r.Update.Empty():
	case r.RoleRevision != 0:
		err = l.follows(op, r.RoleRevision)
	case l.stream.Role != core.RoleOwn:
		err = failed(op, l.stream.Name, core.NotWritable, "")
	}
	if err != nil {
		return core.Tracking{}, err
	}
	entries, full := l.memory.TrackingEntries(r, cmp.Or(b.version, core.ClusterVersion))
	l.takeAll(entries)
	return l.memory.Tracking(r.All, r.Name), full.OrNil()
}
