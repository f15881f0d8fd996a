package fronttest

import (
	"math"

	"trine/internal/core"
)

// callback is a call into a front end.
type callback struct {
	do        func()
	stream    core.StreamID
	exclusive bool // it is ordered with the callbacks of all streams
}

// call queues a metadata callback, which runs after the current event.
func (b *Broker) call(f func()) { b.calls = append(b.calls, callback{do: f, exclusive: true}) }

// callFor queues a callback that a real node may run concurrently with those of other streams.
func (b *Broker) callFor(s core.StreamID, f func()) {
	b.calls = append(b.calls, callback{do: f, stream: s})
}

// severalStreams stands for the streams of a read that has more than one part.
const severalStreams = core.StreamID(math.MaxInt64)

// onlyStream returns the stream of a read, or severalStreams.
func onlyStream(r *core.Read) core.StreamID {
	if len(r.Parts) == 1 {
		return r.Parts[0].Stream
	}
	return severalStreams
}
