package standby

import (
	"cmp"
	"strconv"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/wire"
)

// distantPrimary serves fetches from logs that never end, over a link of 200 Mbit/s with a round trip of 60 ms.
type distantPrimary struct {
	*fakeCluster
	bytesMax int // for one response
	batch    []byte

	linkFreeAt, firstRequest, lastArrival core.Time

	received              int
	inFlight, inFlightMax int
}

const (
	linkRoundTrip      = 60 * core.Millisecond
	linkBytesPerSecond = 25_000_000
	endlessLog         = 1 << 30
)

// Lookup returns the stream whose ID is its name.
func (p *distantPrimary) Lookup(name string) *core.Stream {
	id, _ := strconv.Atoi(name)
	return &core.Stream{ID: core.StreamID(id), Leader: 2, Definition: core.Definition{Name: name}}
}

func (p *distantPrimary) Read(r core.Read, done func([]core.ReadAnswer)) {
	answers := make([]core.ReadAnswer, len(r.Parts))
	for i, part := range r.Parts {
		answers[i].Committed = endlessLog
		for n := range max(part.BytesMax/len(p.batch), 1) {
			b := append([]byte(nil), p.batch...)
			record.SetBase(b, part.From+core.Offset(n), 0)
			answers[i].Batches = append(answers[i].Batches, b)
		}
	}
	p.After(0, func() { done(answers) })
}

func (p *distantPrimary) Fetch(request []byte, done func([]byte, func(), error)) {
	size := FetchSize(request)
	p.firstRequest = cmp.Or(p.firstRequest, p.now)
	p.inFlight += size
	p.inFlightMax = max(p.inFlightMax, p.inFlight)
	p.After(linkRoundTrip, func() {
		ServeFetch(p, p, request, p.bytesMax, func(response []byte, err error) {
			p.linkFreeAt = max(p.linkFreeAt, p.now) + core.Time(len(response))*core.Second/linkBytesPerSecond
			p.After(p.linkFreeAt-p.now, func() {
				p.received, p.lastArrival = p.received+len(response), p.now
				done(response, func() { p.inFlight -= size }, err)
			})
		})
	})
}

func TestBacklogFillsALongLink(t *testing.T) {
	for _, c := range []struct {
		name             string
		streams          int
		standby, primary int // their limits for one fetch
		percentMin       int // of the link
		inFlightMax      int
	}{
		{"one stream", 1, LargeFetchBytes, LargeFetchBytes, 85, LargeFetchBytes},
		{"many streams", 300, LargeFetchBytes, LargeFetchBytes, 85, LargeFetchBytes + 2*FetchBytes},
		{"older primary", 1, LargeFetchBytes, FetchBytes, 65, LargeFetchBytes},
		{"standby with little memory", 1, 0, LargeFetchBytes, 65, FetchBytes},
	} {
		t.Run(c.name, func(t *testing.T) {
			poll := &pollResponse{Session: 1}
			p := &distantPrimary{bytesMax: c.primary}
			for i := range c.streams {
				id := core.CatalogStream + 1 + core.StreamID(i)
				d := core.Definition{Name: strconv.Itoa(int(id)), Origin: uint64(id), Policy: core.Single(core.FlushEach)}
				poll.Streams = append(poll.Streams, sourceStream{id, d})
				poll.Progress = append(poll.Progress, core.Progress{Stream: id, Leads: true, Committed: endlessLog})
			}
			response := &controlResponse{State: State{Phase: Primary, Term: 1, Sequence: 1}, Poll: poll}
			standby := newFakeCluster(Standby, wire.Append(nil, response.fields), nil)
			standby.worker.peer, standby.worker.fetchBytesMax = p, max(c.standby, FetchBytes)
			p.fakeCluster = standby
			var b record.Builder
			b.Reset(0, 0, 1)
			b.Add(&core.Record{Stamp: 1, Value: make([]byte, 16<<10)})
			p.batch = b.Finish()

			standby.run(5 * core.Second)
			percent := 100 * p.received / int(linkBytesPerSecond*(p.lastArrival-p.firstRequest)/core.Second)
			t.Logf("used %d%% of the link", percent)
			if percent < c.percentMin || p.inFlightMax > c.inFlightMax {
				t.Errorf("used %d%% of the link with %d bytes in flight, want at least %d%% with at most %d",
					percent, p.inFlightMax, c.percentMin, c.inFlightMax)
			}
		})
	}
}
