package standby

import (
	"trine/internal/core"
	"trine/internal/core/wire"
)

// These sizes limit the batches in one response. The reads that are in progress when the limit is reached can add up
// to fetchExcessMax, and one more batch.
const (
	FetchBytes = 4 << 20
	// LargeFetchBytes is the limit for streams with a backlog. A stream has one fetch in flight, because the next one
	// starts at its result, so the link is idle for one round trip per fetch.
	LargeFetchBytes = 12 << 20
)

const (
	fetchPartsMax    = 1024
	fetchPartBytes   = 32 << 10 // the least that a part may read
	fetchReadsMax    = 16       // concurrent reads from other nodes
	fetchExcessMax   = core.PeerPayloadBytesMax
	fetchWait        = core.Second
	fetchOverheadMax = 64 // bytes of encoding for each part and batch
)

// FetchSize returns the memory to reserve for the response to a request of Peer.Fetch.
func FetchSize(request []byte) int {
	var r fetchRequest
	_ = wire.Decode(request, r.fields) // ServeFetch reports a malformed request
	return min(max(r.BytesMax, FetchBytes), LargeFetchBytes)
}

// ServeFetch answers a request that the other cluster made with Peer.Fetch, with about bytesMax at most.
func ServeFetch(env Env, rules Rules, request []byte, bytesMax int, done func([]byte, error)) {
	var r fetchRequest
	if err := wire.Decode(request, r.fields); err != nil {
		done(nil, core.Fail("fetch", core.Invalid, "malformed request: %v", err))
		return
	}
	if len(r.Parts) == 0 || len(r.Parts) > fetchPartsMax {
		done(nil, core.Fail("fetch", core.Invalid, "%d streams requested (the limit is %d)", len(r.Parts), fetchPartsMax))
		return
	}
	r.BytesMax = min(r.BytesMax, bytesMax)
	allowed := func(s *core.Stream) bool { return classOf(rules, s) != NotCopied }
	requireMark(env, r.Mark, func(err error) {
		if err != nil {
			done(nil, err)
			return
		}
		readParts(pollingEnv{env}, &r, allowed, func(response *fetchResponse) { done(response.encode(), nil) })
	})
}

// pollingEnv reads for the other cluster, which repeats the parts that fail. A slow bucket therefore fails the parts that
// are in tiered storage, instead of delaying the others.
type pollingEnv struct{ Env }

func (e pollingEnv) Read(r core.Read, done func([]core.ReadAnswer)) {
	r.Polling = true
	e.Env.Read(r, done)
}

func (r *fetchResponse) encode() []byte {
	size := 0
	for _, p := range r.Parts {
		size += fetchOverheadMax
		for _, b := range p.Batches {
			size += len(b) + fetchOverheadMax
		}
	}
	return wire.Append(make([]byte, 0, size), r.fields)
}

// partReader reads the parts of one request. The streams that this node leads are read together, and the others one
// at a time, because only such reads are forwarded to the leader.
type partReader struct {
	env     Env
	request *fetchRequest
	results []fetchResult
	done    func(*fetchResponse) // nil once it has been called

	share  int   // bytes for each part
	left   int   // bytes for all parts
	single []int // the parts that wait for a read of their own
	reads  int
}

func readParts(env Env, request *fetchRequest, allowed func(*core.Stream) bool, done func(*fetchResponse)) {
	r := &partReader{env: env, request: request, results: make([]fetchResult, len(request.Parts)), done: done,
		left: max(request.BytesMax, 1)}
	r.share = max(r.left/len(request.Parts), fetchPartBytes)
	var local []int
	for i, p := range request.Parts {
		switch s := env.Lookup(p.Name); {
		case s == nil || s.ID != p.Stream || !allowed(s):
			r.results[i] = fetchResult{Status: fetchFailed, Error: "not found on the primary"}
		case s.Leader == 0:
			r.results[i] = fetchResult{Status: fetchFailed, Error: noLeaderAtSource}
		case s.Leader == env.Self().Node && len(request.Parts) > 1:
			local = append(local, i)
		default:
			r.single = append(r.single, i)
		}
	}
	if len(local) > 0 {
		r.read(local, true)
	}
	r.reads++ // done must not run inside this call
	env.After(0, func() { r.reads--; r.next() })
	r.wait()
}

// wait responds without the slow reads, unless there is nothing else to respond with.
func (r *partReader) wait() {
	r.env.After(fetchWait, func() {
		for i := range r.results {
			if r.results[i].Status != fetchSkipped {
				r.finish()
				return
			}
		}
		if r.done != nil {
			r.wait()
		}
	})
}

func (r *partReader) next() {
	for r.done != nil && len(r.single) > 0 && r.reads < fetchReadsMax && r.left > 0 {
		r.read(r.single[:1], false)
		r.single = r.single[1:]
	}
	if r.reads == 0 {
		r.finish()
	}
}

func (r *partReader) finish() {
	if done := r.done; done != nil {
		response := &fetchResponse{r.results}
		r.done, r.results = nil, nil // the timer must not keep the batches in memory
		done(response)
	}
}

func (r *partReader) read(parts []int, together bool) {
	read := core.Read{BytesMax: r.left, Here: together, FailFast: true, Parts: make([]core.ReadPart, len(parts))}
	for k, i := range parts {
		p := &r.request.Parts[i]
		read.Parts[k] = core.ReadPart{Stream: p.Stream, From: p.From, LastEpoch: p.LastEpoch, BytesMax: r.share}
	}
	r.reads++
	r.env.Read(read, func(answers []core.ReadAnswer) {
		if r.reads--; r.done == nil {
			return
		}
		if r.left > -fetchExcessMax { // otherwise, a large batch from each read could make the response too large for the standby
			for k, i := range parts {
				r.take(i, &answers[k], together)
			}
		}
		r.next()
	})
}

func (r *partReader) take(i int, a *core.ReadAnswer, together bool) {
	p, result := &r.request.Parts[i], &r.results[i]
	outOfRange := core.KindOf(a.Err) == core.OutOfRange
	switch {
	case a.Diverging != nil:
		*result = fetchResult{Status: fetchDiverged, Epoch: a.Epoch, End: min(max(a.Diverging.Base, 0), p.From)}
	case outOfRange && p.From < a.Start:
		p.From, p.LastEpoch = a.Start, 0
		r.single = append(r.single, i)
	case outOfRange:
		*result = fetchResult{Status: fetchDiverged, Epoch: a.Epoch, End: a.Committed}
	case together && (a.Err != nil || len(a.Batches) == 0 && p.From < a.Committed):
		r.single = append(r.single, i) // the leader has changed, or other parts used up the bytes
	case a.Err != nil:
		*result = fetchResult{Status: fetchFailed, Error: a.Err.Error()}
	default:
		*result = fetchResult{Status: fetchOK, Epoch: a.Epoch, Start: a.Start, End: a.Committed, Batches: a.Batches}
		for _, b := range a.Batches {
			r.left -= len(b)
		}
	}
}
