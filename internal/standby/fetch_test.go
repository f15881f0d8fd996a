package standby

import (
	"fmt"
	"reflect"
	"testing"

	"trine/internal/core"
)

// largeBatches is a cluster in which every read returns the same batch.
type largeBatches struct {
	*fakeCluster
	batch []byte
}

func (c largeBatches) Read(_ core.Read, done func([]core.ReadAnswer)) {
	c.soon(func() { done([]core.ReadAnswer{{Batches: [][]byte{c.batch}, Committed: 1}}) })
}

func TestFetchResponseHasOneLargestBatchAtMost(t *testing.T) {
	c := largeBatches{newFakeCluster(Primary, nil, nil), make([]byte, core.BatchBytesMax)}
	request := &fetchRequest{BytesMax: FetchBytes}
	for id := range core.StreamID(fetchReadsMax) {
		name := fmt.Sprint("stream-", id)
		c.streams[name] = &core.Stream{ID: id, Leader: 2}
		request.Parts = append(request.Parts, fetchPart{Name: name, Stream: id})
	}
	statuses := map[fetchStatus]int{}
	readParts(c, request, func(*core.Stream) bool { return true }, func(r *fetchResponse) {
		for _, p := range r.Parts {
			statuses[p.Status]++
		}
	})
	if c.run(core.Second); statuses[fetchOK] != 1 || statuses[fetchSkipped] != fetchReadsMax-1 {
		t.Errorf("%d parts have a batch and %d were skipped, want 1 and all others", statuses[fetchOK], statuses[fetchSkipped])
	}
}

func TestFetchStartsNoReadOnceItsResponseIsFull(t *testing.T) {
	c := largeBatches{newFakeCluster(Primary, nil, nil), make([]byte, 100)}
	request := &fetchRequest{BytesMax: len(c.batch)}
	for id := range core.StreamID(fetchReadsMax + 1) {
		name := fmt.Sprint("stream-", id)
		c.streams[name] = &core.Stream{ID: id, Leader: 2}
		request.Parts = append(request.Parts, fetchPart{Name: name, Stream: id})
	}
	var parts []fetchResult
	readParts(c, request, func(*core.Stream) bool { return true }, func(r *fetchResponse) { parts = r.Parts })
	if c.run(core.Second); parts[0].Status != fetchOK || parts[fetchReadsMax].Status != fetchSkipped {
		t.Errorf("the first part has the status %d and the last %d, want a batch and a skipped part", parts[0].Status, parts[fetchReadsMax].Status)
	}
}

func TestFetchDiscardsReadsOnceItsExcessReachesTheLimit(t *testing.T) {
	for excess, want := range map[int]fetchStatus{fetchExcessMax - 1: fetchOK, fetchExcessMax: fetchSkipped} {
		c := largeBatches{newFakeCluster(Primary, nil, nil), make([]byte, 1+excess)}
		c.streams["log"] = &core.Stream{Leader: 2}
		var parts []fetchResult
		readParts(c, &fetchRequest{BytesMax: 1, Parts: []fetchPart{{Name: "log"}, {Name: "log"}}},
			func(*core.Stream) bool { return true }, func(r *fetchResponse) { parts = r.Parts })
		if c.run(core.Second); parts[1].Status != want {
			t.Errorf("after an excess of %d bytes: got the status %d, want %d", excess, parts[1].Status, want)
		}
	}
}

// serveFetch starts a fetch, and returns its results, which are empty until it has been answered.
func (c *scriptedCluster) serveFetch(bytesMax int, parts ...fetchPart) *fetchResponse {
	r := &fetchResponse{}
	ServeFetch(c, c, encode(&fetchRequest{BytesMax: bytesMax, Parts: parts}), FetchBytes, func(b []byte, err error) {
		if err != nil || r.Parts != nil {
			c.t.Fatalf("got the error %v, or a second response", err)
		}
		c.decode(b, r)
	})
	c.run(0)
	return r
}

// partAt creates a stream with the given leader, and returns a request for it from offset 5.
func (c *scriptedCluster) partAt(name string, leader core.NodeID) fetchPart {
	id := c.create(name, core.RoleOwn).Stream
	c.streams[name].Leader = leader
	return fetchPart{Name: name, Stream: id, From: 5, LastEpoch: 2}
}

func (r *fetchResponse) statuses() (statuses []fetchStatus) {
	for _, p := range r.Parts {
		statuses = append(statuses, p.Status)
	}
	return statuses
}

func TestInvalidFetchIsRejected(t *testing.T) {
	for name, tt := range map[string]struct {
		request []byte
		want    core.Kind
	}{
		"malformed":        {[]byte{0xff}, core.Invalid},
		"no streams":       {encode(&fetchRequest{}), core.Invalid},
		"most streams":     {encode(&fetchRequest{Parts: make([]fetchPart, fetchPartsMax)}), core.OK},
		"too many streams": {encode(&fetchRequest{Parts: make([]fetchPart, fetchPartsMax+1)}), core.Invalid},
		"unknown mark":     {encode(&fetchRequest{Parts: make([]fetchPart, 1), Mark: &mark{1, 1}}), core.Conflict},
	} {
		c := newScriptedCluster(t, State{Phase: Primary})
		var got []core.Kind
		ServeFetch(c, c, tt.request, FetchBytes, func(_ []byte, err error) { got = append(got, core.KindOf(err)) })
		c.run(0)
		expectList(t, name, got, tt.want)
	}
}

func TestFetchReadsOnlySelectedStreamsWithALeader(t *testing.T) {
	c := newScriptedCluster(t, State{Phase: Primary})
	c.read = func(core.Read, core.ReadPart) core.ReadAnswer { return core.ReadAnswer{} }
	replaced := c.partAt("replaced", 1)
	replaced.Stream--
	r := c.serveFetch(FetchBytes, fetchPart{Name: "missing"}, replaced, c.partAt("local", 1), c.partAt("a", 0), c.partAt("b", 1))
	expectList(t, "statuses", r.statuses(), fetchFailed, fetchFailed, fetchFailed, fetchFailed, fetchOK)
}

func TestFetchReturnsManyEmptyBatches(t *testing.T) {
	c := newScriptedCluster(t, State{Phase: Primary})
	var a core.ReadAnswer
	for offset := range core.Offset(100) {
		a.Batches = append(a.Batches, blankAt(5+offset, 1, 2))
	}
	c.read = func(core.Read, core.ReadPart) core.ReadAnswer { return a }
	expectEqual(t, "batches", len(c.serveFetch(FetchBytes, c.partAt("a", 1)).Parts[0].Batches), len(a.Batches))
}

func TestReadAnswerBecomesAFetchResult(t *testing.T) {
	outOfRange, batches := core.Fail("read", core.OutOfRange, "no such offset"), [][]byte{{1}}
	records := core.ReadAnswer{Start: 1, Committed: 9, Batches: batches}
	ok := fetchResult{Status: fetchOK, Start: 1, End: 9, Batches: batches}
	for _, tt := range []struct {
		name     string
		together bool
		first    core.ReadAnswer // any further read returns records
		want     fetchResult
		reads    []core.Offset
	}{
		{"records", true, records, ok, []core.Offset{5}},
		{"at the end", true, core.ReadAnswer{Committed: 5}, fetchResult{Status: fetchOK, End: 5}, []core.Offset{5}},
		{"bytes used by other parts", true, core.ReadAnswer{Committed: 9}, ok, []core.Offset{5, 5}},
		{"leader has changed", true, core.ReadAnswer{Err: errTransient}, ok, []core.Offset{5, 5}},
		{"nothing to read", false, core.ReadAnswer{Start: 7, Committed: 9}, fetchResult{Status: fetchOK, Start: 7, End: 9}, []core.Offset{5}},
		{"error", false, core.ReadAnswer{Err: errTransient}, fetchResult{Status: fetchFailed, Error: errTransient.Error()}, []core.Offset{5}},
		{"before the start", false, core.ReadAnswer{Err: outOfRange, Start: 6}, ok, []core.Offset{5, 6}},
		{"beyond the end", false, core.ReadAnswer{Err: outOfRange, Start: 5, Committed: 4}, fetchResult{Status: fetchDiverged, End: 4}, []core.Offset{5}},
		{"another epoch", false, core.ReadAnswer{Epoch: 3, Diverging: &core.EpochStart{Base: 2}},
			fetchResult{Status: fetchDiverged, Epoch: 3, End: 2}, []core.Offset{5}},
	} {
		c := newScriptedCluster(t, State{Phase: Primary})
		var reads []core.Offset
		c.read = func(_ core.Read, p core.ReadPart) core.ReadAnswer {
			if reads = append(reads, p.From); len(reads) == 1 {
				return tt.first
			}
			return records
		}
		parts := []fetchPart{c.partAt("a", 1)}
		if tt.together {
			parts = append(parts, fetchPart{Name: "missing"})
		}
		if got := c.serveFetch(FetchBytes, parts...).Parts[0]; !reflect.DeepEqual(got, tt.want) {
			t.Errorf("%s: got %+v, want %+v", tt.name, got, tt.want)
		}
		expectList(t, tt.name+": reads", reads, tt.reads...)
	}
}

func TestFetchReadsLocalStreamsTogetherAndLimitsOtherReads(t *testing.T) {
	c := newScriptedCluster(t, State{Phase: Primary})
	var parts []fetchPart
	for i := range 2 * fetchReadsMax {
		parts = append(parts, c.partAt(fmt.Sprint(i), core.NodeID(1+min(i/2, 1))))
	}
	here, forwarded := 0, 0
	c.read = func(r core.Read, p core.ReadPart) core.ReadAnswer {
		expectEqual(t, "share of a stream", p.BytesMax, FetchBytes/len(parts))
		if r.Here {
			here++
		} else {
			forwarded++
		}
		return core.ReadAnswer{}
	}
	c.delays["read"] = 2 * fetchWait
	r := c.serveFetch(LargeFetchBytes, parts...)
	c.run(fetchWait - 1)
	expectEqual(t, "results before the deadline", len(r.Parts), 0)
	c.run(1)
	expectList(t, "results at the deadline", r.statuses()[:3], fetchOK, fetchOK, fetchSkipped)
	c.run(2 * fetchWait)
	expectList(t, "streams read here and elsewhere", []int{here, forwarded}, 2, fetchReadsMax)
}

func TestFetchWaitsForItsFirstResult(t *testing.T) {
	c := newScriptedCluster(t, State{Phase: Primary})
	c.read = func(core.Read, core.ReadPart) core.ReadAnswer { return core.ReadAnswer{} }
	c.delays["read here"], c.delays["read"] = fetchWait*3/2, 10*fetchWait
	r := c.serveFetch(FetchBytes, c.partAt("a", 1), c.partAt("b", 2))
	c.run(fetchWait)
	expectList(t, "without any result", r.statuses())
	c.run(fetchWait)
	expectList(t, "with one result", r.statuses(), fetchOK, fetchSkipped)
}

func TestFetchOfRemoteStreamsDoesNotWaitForALocalRead(t *testing.T) {
	c := newScriptedCluster(t, State{Phase: Primary})
	c.read = func(core.Read, core.ReadPart) core.ReadAnswer { return core.ReadAnswer{} }
	c.delays["read here"] = fetchWait
	expectList(t, "statuses", c.serveFetch(FetchBytes, c.partAt("a", 2), c.partAt("b", 3)).statuses(), fetchOK, fetchOK)
}
