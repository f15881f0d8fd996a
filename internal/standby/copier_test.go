package standby

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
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
			response := &controlResponse{State: State{Phase: Primary, Term: 1, Sequence: 1}, Poll: poll, Version: core.ClusterVersion}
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

func blankAt(base core.Offset, span int32, epoch core.Epoch) []byte {
	b := record.Blank(span, 1)
	record.SetBase(b, base, epoch)
	return b
}

func TestFetchedBatchesContinueTheLocalLog(t *testing.T) {
	queue := func(unsettled ...core.OffsetRange) *core.QueueState {
		return &core.QueueState{Known: 18, Unsettled: unsettled}
	}
	// The copy ends at offset 10. The source ends at 20, and its last epoch is 7.
	for _, tt := range []struct {
		name            string
		batches         [][]byte
		start, until    core.Offset
		queue           *core.QueueState
		compact, seeded bool
		want            string // the offsets and the source epoch of each append
		moved           bool   // messages may have moved to another stream
	}{
		{name: "contiguous", batches: [][]byte{batchAt(10, 2, 2), batchAt(12, 1, 3)}, queue: queue(), want: "10-11@2 12-12@3"},
		{name: "without an epoch", batches: [][]byte{batchAt(10, 1, -1)}, want: "10-10@0"},
		{name: "from a seed", batches: [][]byte{batchAt(10, 1, 2)}, seeded: true, want: "10-10@0"},
		{name: "gap within a log", batches: [][]byte{batchAt(12, 1, 2)}, start: 10, want: "10-11@2 12-12@2"},
		{name: "trimmed log", batches: [][]byte{batchAt(12, 1, 2)}, start: 12, want: "10-11@2 12-12@2", moved: true},
		{name: "gap in a queue", batches: [][]byte{batchAt(12, 1, 2)}, queue: queue(), want: "10-11@2 12-12@2", moved: true},
		{name: "blank batch in a queue", batches: [][]byte{blankAt(10, 10, 2)}, queue: queue(), want: "10-19@7", moved: true},
		{name: "blank batch beyond the reported end", batches: [][]byte{blankAt(10, 11, 2)}, want: "10-20@2"},
		{name: "limit of a round", batches: [][]byte{batchAt(10, 1, 2), batchAt(12, 1, 2)}, until: 12, want: "10-10@2 11-11@7"},
		{name: "no batches from a log"},
		{name: "no batches from a compacted log", compact: true, start: 10, want: "10-19@7"},
		{name: "no batches from an empty log", start: 20, want: "10-19@7", moved: true},
		{name: "settled queue", queue: queue(), want: "10-17@7", moved: true},
		{name: "next message unsettled", queue: queue(span(8, 10))},
		{name: "only the next message unsettled", queue: queue(span(10, 10))},
		{name: "later message unsettled", queue: queue(span(5, 9), span(14, 15)), want: "10-13@7", moved: true},
		{name: "unsettled at the start", queue: queue(span(11, 12), span(16, 17)), start: 12, want: "10-10@7", moved: true},
		{name: "settled since the poll", queue: queue(span(11, 12), span(16, 17)), start: 13, want: "10-15@7", moved: true},
	} {
		c := newScriptedCluster(t, State{Phase: Standby})
		s := c.track("a", 10, 20, func(s *stream) {
			s.Keep.Compact, s.progress.Queue, s.progress.LastEpoch = tt.compact, tt.queue, 7
			if tt.queue != nil {
				s.Queue = &core.QueueSettings{}
			}
		})
		f := c.worker.follower
		appends, end, err := f.copier.appends(&fetchedPart{s, s.local, s.progress, cmp.Or(tt.until, noLimit)},
			&fetchResult{Start: tt.start, End: 20, Batches: tt.batches}, tt.seeded)
		var got []string
		next := s.end
		for _, a := range appends {
			h, _ := record.Parse(a.Batch)
			got, next = append(got, fmt.Sprintf("%d-%d@%d", h.Base, h.Last(), a.Copied.SourceEpoch)), h.Next()
		}
		if moved := f.rounds.gapAt != 0; strings.Join(got, " ") != tt.want || end != next || err != nil || moved != tt.moved {
			t.Errorf("%s: got %v up to %d, moved = %v and error %v, want %q and moved = %v", tt.name, got, end, moved, err, tt.want, tt.moved)
		}
	}
}

func TestCopierRemembersOnlyCommitMarkers(t *testing.T) {
	c := newStandby(t)
	s, f := c.track("a", 0, 3, nil), c.worker.follower
	batches := [][]byte{batchAt(0, 1, 0), record.NewMarker(record.Abort, 8, 0, 0, 1), record.NewMarker(record.Commit, 9, 0, 0, 1)}
	for i, b := range batches {
		record.SetBase(b, core.Offset(i), 0)
	}
	f.copier.storePart(&fetchedPart{s, s.local, s.progress, noLimit}, &fetchResult{Status: fetchOK, Batches: batches}, false, func() {})
	expectList(t, "open commits", f.rounds.openCommits(), Transaction{9, "a", 2})
}

func TestFetchResultUpdatesItsStream(t *testing.T) {
	ok := func(epoch core.Epoch, batches ...[]byte) fetchResult {
		return fetchResult{Status: fetchOK, Epoch: epoch, End: 12, Batches: batches}
	}
	all := ok(3, batchAt(10, 1, 2), batchAt(11, 1, 3))
	type outcome struct {
		end                      core.Offset
		verified                 core.Epoch
		backlog, waits, diverged bool
	}
	unchanged := outcome{end: 10}
	for _, tt := range []struct {
		name    string
		result  fetchResult
		seeded  bool
		during  func(*scriptedCluster, *stream) // the fetch
		want    outcome
		problem string
	}{
		{name: "all records", result: all, want: outcome{end: 12, verified: 3}},
		{name: "some records", result: ok(3, batchAt(10, 1, 3)), want: outcome{end: 11, verified: 3, backlog: true}},
		{name: "a seed verifies nothing", result: ok(4, all.Batches...), seeded: true, want: outcome{end: 12}},
		{name: "nothing to copy", result: ok(3), during: func(_ *scriptedCluster, s *stream) { s.progress.Committed = 10 },
			want: outcome{end: 10, verified: 3}},
		{name: "no records", result: ok(3), want: outcome{end: 10, verified: 3, waits: true}, problem: "no records"},
		{name: "corrupt batch", result: ok(3, batchAt(10, 1, 3)[:5]), want: outcome{end: 10, verified: 3, waits: true}, problem: "batch"},
		{name: "overlapping batch", result: ok(3, batchAt(9, 2, 3)), want: outcome{end: 10, waits: true, diverged: true}, problem: "inside"},
		{name: "unreported epoch", result: ok(4, all.Batches...), want: outcome{end: 10, waits: true}, problem: "earlier"},
		{name: "failed read", result: fetchResult{Status: fetchFailed, Error: "disk"}, want: outcome{end: 10, waits: true}, problem: "disk"},
		{name: "former leader", result: fetchResult{Status: fetchDiverged, Epoch: 2}, want: outcome{end: 10, waits: true}, problem: "former"},
		{name: "diverged", result: fetchResult{Status: fetchDiverged, Epoch: 3, End: 8}, want: outcome{end: 10, diverged: true}, problem: "offset 8"},
		{name: "failed append", result: all, during: func(c *scriptedCluster, _ *stream) { c.failures["append a"] = errTransient },
			want: outcome{end: 10, waits: true}, problem: "transient"},
		{name: "skipped", want: unchanged, problem: "earlier"},
		{name: "stopped", result: all, during: func(c *scriptedCluster, _ *stream) { c.worker.Stop() }, want: unchanged, problem: "earlier"},
		{name: "removed", result: all, during: func(c *scriptedCluster, s *stream) { c.worker.follower.remove(s) }, want: unchanged, problem: "earlier"},
		{name: "new local leader", result: all, during: func(_ *scriptedCluster, s *stream) { s.located = false }, want: unchanged, problem: "earlier"},
	} {
		c := newScriptedCluster(t, State{Phase: Standby})
		s, f := c.track("a", 10, 12, func(s *stream) { s.progress.Epoch, s.problem = 3, "earlier" }), c.worker.follower
		if tt.during != nil {
			tt.during(c, s)
		}
		done := 0
		f.copier.storePart(&fetchedPart{s, s.local, s.progress, noLimit}, &tt.result, tt.seeded, func() { done++ })
		c.run(0)
		expectEqual(t, tt.name, outcome{s.end, s.verified, s.backlog, s.retryAt > c.now, s.diverged}, tt.want)
		if done != 1 || !strings.Contains(s.problem, tt.problem) || tt.problem == "" && s.problem != "" {
			t.Errorf("%s: got %d callbacks and the problem %q, want 1 and %q", tt.name, done, s.problem, tt.problem)
		}
		expectEqual(t, tt.name+": local end", c.progress["a"].Committed, tt.want.end)
	}
}

func TestLocatedCopyIsVerifiedOnlyIfItIsAPrefixOfTheSource(t *testing.T) {
	// The source ends at offset 10 in epoch 3.
	for _, tt := range []struct {
		name     string
		local    core.Progress
		edit     func(*stream)
		verified bool
		problem  string
	}{
		{"empty", core.Progress{Leads: true}, nil, true, ""},
		{"complete", core.Progress{Leads: true, Committed: 10, SourceEpoch: 3}, nil, true, ""},
		{"longer", core.Progress{Leads: true, Committed: 11, SourceEpoch: 3}, nil, false, ""},
		{"earlier epoch", core.Progress{Leads: true, Committed: 5, SourceEpoch: 2}, nil, false, ""},
		{"source unknown", core.Progress{Leads: true}, func(s *stream) { s.known = false }, false, "earlier"},
		{"after a failed append", core.Progress{Leads: true}, func(s *stream) { s.retryAt = 1 }, true, "earlier"},
		{"no leader", core.Progress{}, nil, false, noLeaderHere},
		{"role not committed", core.Progress{Leads: true, RoleRevision: 1}, nil, false, noLeaderHere},
	} {
		c := newScriptedCluster(t, State{Phase: Standby})
		s := c.track("a", 0, 10, tt.edit)
		s.located, s.progress.Epoch, s.problem = false, 3, "earlier"
		c.worker.follower.copier.located(s, tt.local)
		expectEqual(t, tt.name+": verified", s.reached(0), tt.verified)
		expectEqual(t, tt.name+": problem", s.problem, tt.problem)
	}
}

func TestCopyContinuesAtTheEndOfANewLocalLeader(t *testing.T) {
	c := newStandby(t, "a", "b", "c")
	c.report(endAt("a", 5))
	c.expect("first leader", "append a")
	for _, name := range []string{"a", "b", "c"} {
		c.progress[name].Leads = false
		c.update(name, func(s *core.Stream) { s.Epoch++ })
	}
	c.poll(pollResponse{Removed: []core.StreamID{sourceID("b")}})
	c.failures["create c"] = errPermanent
	c.apply(core.Change{Stream: "c"})
	c.idle(1)
	c.expect("without a leader", "create c")

	*c.progress["a"] = core.Progress{Stream: c.streams["a"].ID, Leads: true, Epoch: 1, Committed: 3}
	c.run(retryInterval)
	c.expect("new leader", "append a")
	expectEqual(t, "offset of the fetch", c.fetches[len(c.fetches)-1].Parts[0].From, 3)
	expectEqual(t, "still looking for leaders", c.worker.follower.copier.locating, false)
}

func TestCopierFetchesOnlyStreamsThatCanContinue(t *testing.T) {
	for name, tt := range map[string]struct {
		edit func(*scriptedCluster, *stream)
		want int
	}{
		"behind":          {func(*scriptedCluster, *stream) {}, 1},
		"retry due":       {func(c *scriptedCluster, s *stream) { s.retryAt = c.now }, 1},
		"retry not due":   {func(c *scriptedCluster, s *stream) { s.retryAt = c.now + 1 }, 0},
		"caught up":       {func(_ *scriptedCluster, s *stream) { s.end = 5 }, 0},
		"new epoch":       {func(_ *scriptedCluster, s *stream) { s.end, s.progress.Epoch = 5, 1 }, 1},
		"busy":            {func(_ *scriptedCluster, s *stream) { s.busy = true }, 0},
		"not located":     {func(_ *scriptedCluster, s *stream) { s.located = false }, 0},
		"source unknown":  {func(_ *scriptedCluster, s *stream) { s.known = false }, 0},
		"diverged":        {func(_ *scriptedCluster, s *stream) { s.diverged = true }, 0},
		"forked":          {func(c *scriptedCluster, _ *stream) { c.worker.forked = true }, 0},
		"stopped":         {func(c *scriptedCluster, _ *stream) { c.worker.Stop() }, 0},
		"state, no round": {func(_ *scriptedCluster, s *stream) { s.class = StateStream }, 0},
	} {
		c := newScriptedCluster(t, State{Phase: Standby})
		f := c.worker.follower
		tt.edit(c, c.track("a", 0, 5, nil))
		f.copier.run()
		expectEqual(t, name+": fetches", len(c.fetches), tt.want)
	}
}

func TestStreamsAreSpreadOverFetches(t *testing.T) {
	for _, tt := range []struct {
		near, far int
		want      []int // streams in each fetch
	}{
		{2, 0, []int{2}},
		{fetchPartsMin + 1, 0, []int{fetchPartsMin, 1}},
		{1030, 0, []int{258, 258, 257, 257}},
		{0, 6, []int{2, 2, 2}}, // one fetch stays free for the streams that are nearly caught up
		{0, 7, []int{3, 2, 2}},
		{1, 4, []int{1, 2, 2}},
		{2*fetchPartsMin + 1, 1, []int{fetchPartsMin, fetchPartsMin, 1}},
	} {
		c := newScriptedCluster(t, State{Phase: Standby})
		c.failures["fetch"] = errTransient
		for i := range tt.near + tt.far {
			end := core.Offset(100 + farBehind)
			if i >= tt.near {
				end++
			}
			delete(c.source, c.track(strconv.Itoa(i), 100, end, nil).ID)
		}
		c.worker.follower.copier.run()
		var got []int
		for _, r := range c.fetches {
			got = append(got, len(r.Parts))
		}
		expectList(t, fmt.Sprintf("%d streams near the end and %d far behind", tt.near, tt.far), got, tt.want...)
	}
}

func TestOnlyOneFetchIsLarge(t *testing.T) {
	c := newScriptedCluster(t, State{Phase: Standby})
	c.worker.fetchBytesMax = LargeFetchBytes
	for _, tt := range []struct {
		name    string
		backlog bool
		takes   core.Time
		want    int
	}{
		{"a", false, 0, FetchBytes},
		{"b", true, core.Second, LargeFetchBytes},
		{"c", true, 0, FetchBytes},
		{"d", true, 0, FetchBytes},
		{"e", true, 0, LargeFetchBytes}, // the fetch of b has ended
	} {
		c.track(tt.name, 0, 1, func(s *stream) { s.backlog = tt.backlog })
		c.delays["fetch"] = tt.takes
		c.worker.follower.copier.run()
		expectEqual(t, "size of the fetch of "+tt.name, c.fetches[len(c.fetches)-1].BytesMax, tt.want)
		c.run(400 * core.Millisecond)
	}
}

func TestSeededStreamIsReadLocallyUpToTheTakeover(t *testing.T) {
	c := newScriptedCluster(t, State{Phase: Standby})
	seed := &Loss{StoredAs: "lost/a", Stream: c.create("lost/a", core.RoleFenced).Stream, Reusable: 5}
	c.read = func(core.Read, core.ReadPart) core.ReadAnswer {
		return core.ReadAnswer{Committed: 5, Batches: [][]byte{batchAt(0, 3, 1), batchAt(3, 2, 1)}}
	}
	c.track("a", 0, 6, func(s *stream) { s.seed, s.progress.TakenOverAt = seed, 3 })
	c.track("b", 0, 1, nil)
	c.worker.follower.copier.run()
	c.run(0)
	var parts []fetchPart
	for _, r := range c.fetches {
		parts = append(parts, r.Parts...)
	}
	expectList(t, "fetched from the primary", parts, fetchPart{"b", sourceID("b"), 0, 0}, fetchPart{"a", sourceID("a"), 3, 0})
}

func TestSeedThatStartsAtTheEndOfTheCopyIsUsed(t *testing.T) {
	p := fetchedPart{stream: &stream{end: 10, seed: &Loss{}}}
	r := fetchResult{Status: fetchOK, Start: 10, Batches: [][]byte{batchAt(10, 1, 0)}}
	p.fromSeed(&r)
	expectEqual(t, "batches", len(r.Batches), 1)
}

func TestFailedFetchIsReportedAndRetried(t *testing.T) {
	for name, tt := range map[string]struct {
		response []byte
		err      error
		want     string
	}{
		"unreachable":    {err: errTransient, want: "transient"},
		"no response":    {response: []byte{}, err: errTransient, want: "transient"},
		"missing result": {response: []byte{}, want: "0 results for 1"},
		"malformed":      {response: []byte{0xff}},
	} {
		c := newStandby(t, "a")
		c.fetch, c.failures["fetch"] = tt.response, tt.err
		c.respond(controlResponse{State: State{Term: 1}, Poll: &pollResponse{Session: 1, Progress: []core.Progress{endAt("a", 1)}}})
		if err := c.status().Error; err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: got the error %v, want %q", name, err, tt.want)
		}
		c.fetch, c.failures["fetch"], c.source[sourceID("a")] = nil, nil, endAt("a", 1)
		c.run(pollInterval - 1)
		c.expect(name + ": during the wait")
		c.run(1)
		c.expect(name+": after the wait", "append a")
		expectEqual(t, name+": error after the retry", c.status().Error, nil)
	}
}

func TestStreamThatThePrimaryCannotReadHasItsOwnFetches(t *testing.T) {
	c := newStandby(t, "a", "b")
	c.failures["fetch a"] = errTransient
	for end, want := range [][]int{{2}, {1, 1}} {
		c.fetches = nil
		c.report(endAt("a", 1), endAt("b", core.Offset(end+1)))
		var parts []int
		for _, f := range c.fetches {
			parts = append(parts, len(f.Parts))
		}
		expectList(t, "streams in each fetch", parts, want...)
	}
}

func TestManySmallBatchesAreAppendedInSteps(t *testing.T) {
	const total = 2*appendsMax + 1
	for _, tt := range []struct {
		valid core.Offset // the next batch is corrupt
		steps int
	}{{total, 3}, {5, 1}} {
		c := newStandby(t)
		s := c.track("a", 0, total, nil)
		result := fetchResult{Status: fetchOK, End: total}
		for offset := range core.Offset(total) {
			batch := batchAt(offset, 1, 0)
			if offset == tt.valid {
				batch[len(batch)-2]++
			}
			result.Batches = append(result.Batches, batch)
		}
		f := c.worker.follower
		f.copier.store([]fetchedPart{{s, s.local, s.progress, noLimit}}, []fetchResult{result}, false, func() { f.stopped = true })
		c.run(0)
		expectEqual(t, "steps", len(c.operations), tt.steps)
		expectEqual(t, "end of the copy", s.end, tt.valid)
	}
}
