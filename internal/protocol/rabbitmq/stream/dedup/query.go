package dedup

import (
	"trine/internal/core"
	"trine/internal/front"
)

// Query calls done with the highest committed publishing ID of a reference. The ID is 0 and not set if the stream does
// not know the reference. done is called on the node's event loop.
func Query(c front.Core, stream core.StreamID, reference string, done func(core.HighestID, error)) {
	// Clients do not resend the messages up to this ID, so it is as good as a confirm.
	request := core.TrackRequest{Stream: stream, Name: reference, Acknowledges: true}
	c.Streams().Track(request, func(t core.Tracking, err error) {
		if len(t.Producers) == 0 {
			done(core.HighestID{}, err)
			return
		}
		done(core.HighestID{ID: t.Producers[0].Value, Set: true}, err)
	})
}
