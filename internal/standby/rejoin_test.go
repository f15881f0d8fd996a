package standby

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/wire"
)

func TestSkippedOffsetsDoNotCountAsLostMessages(t *testing.T) {
	// A takeover has skipped the offsets from 100 to 149, and the log ends at 300.
	s := &core.Stream{Definition: core.Definition{Name: "log"}, Takeover: &core.Takeover{RoleChange: core.RoleChange{Skip: 50}}}
	for _, tt := range []struct {
		common, start core.Offset
		expired       int64
	}{{80, 200, 70}, {120, 200, 50}, {160, 200, 40}, {80, 120, 20}, {80, 90, 10}, {200, 160, 0}} {
		c := comparison{w: newFakeCluster(Joining, nil, nil).worker}
		l := c.lossAfter(s, core.Progress{Start: tt.start, Committed: 300, TakenOverAt: 100}, tt.common)
		if want := int64(300-max(tt.start, tt.common)) + tt.expired; l.Expired != tt.expired || l.Messages != want {
			t.Errorf("common end %d, start %d: %d lost messages of which %d expired, want %d and %d",
				tt.common, tt.start, l.Messages, l.Expired, want, tt.expired)
		}
	}
}

// putRecorder records the batches of changes to the metadata.
type putRecorder struct {
	Env
	batches [][]core.Change
}

func (r *putRecorder) Put(changes []core.Change, done func(error)) {
	r.batches = append(r.batches, changes)
	r.Env.Put(changes, done)
}

func TestLargeRejoinRecordsEachLossTogetherWithItsStream(t *testing.T) {
	c := newFakeCluster(Standby, nil, nil)
	c.run(core.Second)
	puts := &putRecorder{Env: c}
	c.worker.env = puts
	changes := []core.Change{{Key: "lost changes", Value: []byte("x")}} // so that the limit falls within a pair
	for i := range roleBatchMax {
		changes = append(changes, core.Change{Stream: fmt.Sprint("log", i)}, core.Change{Key: fmt.Sprint("loss of log", i), Value: []byte("x")})
	}
	result := fmt.Errorf("no result")
	newForkResolution(c.worker, &pollResponse{}, 1).apply(changes, func(err error) { result = err })
	if c.run(core.Second); result != nil || len(puts.batches) < 2 {
		t.Fatalf("got %v after %d batches, want success after several", result, len(puts.batches))
	}
	streams := 0
	for _, batch := range puts.batches {
		for i, change := range batch {
			if change.Stream == "" {
				continue
			}
			if streams++; batch[i+1].Key != "loss of "+change.Stream {
				t.Errorf("%s was set aside without the record of its loss", change.Stream)
			}
		}
	}
	if streams != roleBatchMax {
		t.Errorf("set aside %d streams, want %d", streams, roleBatchMax)
	}
}

func TestPrimarySendsItsReceiptsOnlyToAJoiningCluster(t *testing.T) {
	for phase, want := range map[Phase]bool{Joining: true, Standby: false} {
		c := newFakeCluster(Primary, nil, nil)
		c.run(core.Second)
		var r controlResponse
		request := &controlRequest{State: State{Phase: phase}, Poll: &pollRequest{Version: core.ClusterVersion}}
		c.worker.Serve(encode(request), func(b []byte, err error) {
			if err != nil || wire.Decode(b, r.fields) != nil {
				t.Fatalf("%s: invalid response, or error %v", phase, err)
			}
		})
		if c.run(core.Second); r.Poll == nil || (r.Poll.Receipts != nil) != want {
			t.Errorf("%s: got %+v, want receipts = %v", phase, r.Poll, want)
		}
	}
}

func TestRejoinReusesOwnRecordsOnlyWhileTheyMatch(t *testing.T) {
	for end, want := range map[core.Offset]bool{49: true, 50: false} {
		s := &stream{end: end, seed: &Loss{Reusable: 60}, progress: core.Progress{TakenOverAt: 50}}
		if s.seeded() != want {
			t.Errorf("at offset %d with a takeover at 50: reuses = %v, want %v", end, s.seeded(), want)
		}
	}
	batches := [][]byte{{1}}
	for _, tt := range []struct {
		name   string
		result fetchResult
		want   bool
	}{
		{"records", fetchResult{Status: fetchOK, Start: 10, Batches: batches}, true},
		{"skipped", fetchResult{Status: fetchSkipped}, true},
		{"failed", fetchResult{Status: fetchFailed}, false},
		{"a gap that the primary has too", fetchResult{Status: fetchOK, Start: 20, Batches: batches}, true},
		{"a gap that the primary can fill", fetchResult{Status: fetchOK, Start: 21, Batches: batches}, false},
	} {
		p := fetchedPart{stream: &stream{end: 10, seed: &Loss{}}, source: core.Progress{Start: 20}}
		if p.fromSeed(&tt.result); (p.seed != nil) != tt.want {
			t.Errorf("%s: continues to reuse = %v, want %v", tt.name, p.seed != nil, tt.want)
		}
	}
}

// trimmedLog is a cluster with a log that begins and ends at offset 10.
type trimmedLog struct{ *fakeCluster }

func (c trimmedLog) Read(r core.Read, done func([]core.ReadAnswer)) {
	a := core.ReadAnswer{Start: 10, Committed: 10}
	if r.Parts[0].From != 10 {
		a.Err = core.Fail("read", core.OutOfRange, "no such offset")
	}
	c.soon(func() { done([]core.ReadAnswer{a}) })
}

func TestScanSkipsDeletedMessagesButNotMissingOnes(t *testing.T) {
	for from, fails := range map[core.Offset]bool{5: false, 11: true} {
		c := trimmedLog{newFakeCluster(Primary, nil, nil)}
		var results []error
		readBatches(c, 1, from, from+2, nil, func(err error) { results = append(results, err) })
		if c.run(core.Second); len(results) != 1 || (results[0] != nil) != fails {
			t.Errorf("from offset %d: got %v, want failure = %v", from, results, fails)
		}
	}
}

func TestReceiptsAreDeletedOnlyAfterTheOtherClusterHasRejoined(t *testing.T) {
	for _, tt := range []struct {
		phase Phase
		term  int64 // relative to this cluster's
		kept  bool
	}{{Standby, 0, false}, {Standby, -1, true}, {Joining, 0, true}} {
		c := newFakeCluster(Primary, nil, nil)
		c.run(core.Second)
		w := c.worker
		c.Put(w.receiptChanges(map[uint64]receipt{1: {Origin: 1}}), func(error) {})
		w.peerState, w.receiptsFinal = State{Phase: tt.phase, Term: w.state.Term + tt.term}, w.state.Term
		if w.tendReceipts(func(error) {}); (len(c.Documents(receiptsPrefix)) > 0) != tt.kept {
			t.Errorf("%+v: got the receipts %v", tt, c.Documents(receiptsPrefix))
		}
	}
}

func TestOnlyTransactionsWithCopiedMessagesCanCompleteOnTheNewPrimary(t *testing.T) {
	s := lossScan{unresolved: []*scannedTransaction{{producer: 1, copied: Span{Count: 1}}, {producer: 2, lost: Span{Count: 1}}}}
	if got := s.copiedProducers(); !got[1] || got[2] {
		t.Errorf("got the producers %v, want only producer 1", got)
	}
}
