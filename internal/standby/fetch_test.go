package standby

import (
	"fmt"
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
