package standby

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/wire"
)

// writeMarks writes a mark for each of some processes, and returns the resulting history.
func (c *rejoinCluster) writeMarks(processes ...core.Incarnation) (h history) {
	for _, c.process = range processes {
		c.expectError(c.await(func(done func(error)) {
			c.w.writeMark(func(written history, err error) { h = written; done(err) })
		}), "")
	}
	return h
}

func TestHistoryContainsTheEarlierMarksOfItsProcesses(t *testing.T) {
	h := history{{1, 10}, {2, 20}}
	for m, want := range map[mark]bool{{1, 9}: true, {1, 10}: true, {1, 11}: false, {2, 20}: true, {2, 21}: false, {3, 5}: false} {
		if h.contains(&m) != want {
			t.Errorf("%v contains %v = %v, want %v", h, m, !want, want)
		}
	}
	for want, other := range map[core.Revision]history{0: {{3, 30}}, 10: {{1, 15}, {3, 30}}, 18: {{1, 10}, {2, 18}}} {
		if got := h.commonRevision(other); got != want {
			t.Errorf("%v and %v have the common revision %d, want %d", h, other, got, want)
		}
	}
}

func TestHistoryKeepsTheLastMarkOfTheNewestProcesses(t *testing.T) {
	c := newRejoinCluster(t, State{Phase: Primary})
	first := c.writeMarks(1)
	c.expect("history", c.writeMarks(2, 2), history{first[0], {2, c.revision}})
	for process := core.Incarnation(3); process <= marksMax; process++ {
		c.expect("contains the first mark", c.writeMarks(process).contains(first.last()), true)
	}
	h := c.writeMarks(marksMax + 1)
	c.expect("marks", len(h), marksMax)
	c.expect("oldest process", h[0].Process, core.Incarnation(2))
}

func TestRequireMarkSynchronizesBeforeItReportsAFork(t *testing.T) {
	c := newRejoinCluster(t, State{Phase: Primary})
	require := func(m *mark) error { return c.await(func(done func(error)) { requireMark(c, m, done) }) }
	m := c.writeMarks(1).last()
	c.failing = "sync"
	c.expectError(require(nil), "")
	c.expectError(require(m), "")

	stored := c.documents[historyKey]
	delete(c.documents, historyKey)
	c.expectError(require(m), "injected")
	c.failing = ""
	c.expectError(require(m), errForked.Error())
	c.during["sync"] = func() { c.documents[historyKey] = stored }
	c.expectError(require(m), "")
}

func TestTakeoverVoidsTheMarksFromBeforeIt(t *testing.T) {
	for term, want := range map[int64]*mark{2: nil, 3: {1, 10}, 4: {1, 10}} {
		c := newRejoinCluster(t, State{Phase: Standby, Term: 4, TookOver: 3})
		c.store(c.w.follow(term, history{{2, 5}, {1, 10}}))
		c.expect("required mark", c.w.requiredMark(), want)
	}
}

func TestStandbyAppliesOnlyResponsesThatContinueItsHistory(t *testing.T) {
	old, later := history{{1, 10}}, history{{1, 12}}
	for name, tt := range map[string]struct {
		response     pollResponse // the follower has session 1
		forkedBefore bool
		failing      string
		ok, forked   bool
		stored       history
	}{
		"no new mark":                 {response: pollResponse{Session: 1}, ok: true, stored: old},
		"no new mark after a fork":    {response: pollResponse{Session: 1}, forkedBefore: true, forked: true, stored: old},
		"later mark":                  {response: pollResponse{Session: 1, History: later}, ok: true, stored: later},
		"earlier mark":                {response: pollResponse{Session: 1, History: history{{1, 9}}}, forked: true, stored: old},
		"new session without history": {response: pollResponse{Session: 2}, forked: true, stored: old},
		"newer disks are back":        {response: pollResponse{Session: 2, History: later}, forkedBefore: true, ok: true, stored: later},
		"mark cannot be stored":       {response: pollResponse{Session: 1, History: later}, failing: "put", stored: old},
	} {
		t.Run(name, func(t *testing.T) {
			c := newRejoinCluster(t, State{Phase: Standby, Term: 1})
			c.store(c.w.follow(1, old))
			f := c.addFollower()
			f.mark, c.w.forked, c.failing = old.last(), tt.forkedBefore, tt.failing
			var results []bool
			f.checkHistory(&tt.response, func(ok bool) { results = append(results, ok) })
			c.settle()
			c.expect("results", results, []bool{tt.ok})
			c.expect("forked", c.w.forked, tt.forked)
			c.expect("stored history", c.w.lastFollowed().History, tt.stored)
			c.expect("mark for fetches", f.mark, tt.stored.last())
			c.expect("reports an error", c.w.copyError() != nil, tt.failing != "")
		})
	}
}

// markResponse returns what a source with one stream, whose marks cover epoch 3, makes of a response.
func (c *rejoinCluster) markResponse(r pollResponse, stored *mark, full bool) (marked *pollResponse, err error) {
	if c.w.source == nil {
		c.w.source = &source{w: c.w, streams: map[core.StreamID]*exported{7: {markedEpoch: 3}}}
	}
	err = c.await(func(done func(error)) {
		c.w.source.mark(&r, stored, full, func(r *pollResponse, err error) { marked = r; done(err) })
	})
	return marked, err
}

func TestPrimaryWritesAMarkBeforeItReportsAnythingNew(t *testing.T) {
	epoch := func(e core.Epoch) pollResponse { return pollResponse{Progress: []core.Progress{{Stream: 7, Epoch: e}}} }
	for name, tt := range map[string]struct {
		response    pollResponse
		full, marks bool
	}{
		"nothing":      {},
		"known epoch":  {response: epoch(3)},
		"new epoch":    {response: epoch(4), marks: true},
		"full listing": {full: true, marks: true},
		"stream":       {response: pollResponse{Streams: make([]sourceStream, 1)}, marks: true},
		"removal":      {response: pollResponse{Removed: []core.StreamID{8}}, marks: true},
		"document":     {response: pollResponse{Documents: make([]core.Document, 1)}, marks: true},
	} {
		t.Run(name, func(t *testing.T) {
			c := newRejoinCluster(t, State{Phase: Primary})
			r, err := c.markResponse(tt.response, nil, tt.full)
			c.expectError(err, "")
			c.expect("wrote a mark", ownHistory(c) != nil, tt.marks)
			c.expect("reported history", r.History, ownHistory(c))
			c.expect("reports the followed history", r.Followed != nil, tt.full && tt.marks)
		})
	}

	c := newRejoinCluster(t, State{Phase: Primary})
	c.failing = "put"
	r, err := c.markResponse(epoch(4), nil, false)
	c.expectError(err, "injected")
	c.expect("response without a mark", r, nil)
	c.failing = ""
	first, _ := c.markResponse(epoch(4), nil, false)
	for stored, want := range map[*mark]history{nil: first.History, {1, 1}: first.History, first.History.last(): nil} {
		r, _ = c.markResponse(epoch(4), stored, false)
		c.expect("history for an epoch that has a mark", r.History, want)
	}
}

func TestFormerPrimaryDetectsAForkOfEitherCluster(t *testing.T) {
	for name, tt := range map[string]struct {
		tookOver int64 // of this cluster; the other one took over in term 2
		response pollResponse
		copied   core.Revision
		forked   bool
	}{
		"peer has copied our history":      {1, pollResponse{Followed: &followed{3, history{{1, 10}}}}, 50, false},
		"peer has copied more":             {1, pollResponse{Followed: &followed{3, history{{1, 11}}}}, 10, true},
		"neither took over last":           {2, pollResponse{Followed: &followed{3, history{{1, 11}}}}, 10, true},
		"peer copied in an earlier term":   {1, pollResponse{Followed: &followed{2, history{{1, 11}}}}, 50, false},
		"peer reports no followed history": {1, pollResponse{}, 50, false},
		"peer has what we copied":          {3, pollResponse{History: history{{5, 20}}}, 50, false},
		"peer has lost what we copied":     {3, pollResponse{History: history{{5, 19}}}, 50, true},
	} {
		t.Run(name, func(t *testing.T) {
			c := newRejoinCluster(t, State{Phase: Joining, Term: 3, TookOver: tt.tookOver})
			c.documents[historyKey] = core.Document{Value: wire.Append(nil, (&history{{Process: 1}}).fields), Revision: 10}
			c.store(c.w.follow(2, history{{5, 20}}))
			copied, forked := c.w.forkRevision(&tt.response, State{TookOver: 2, CopiedRevision: 50})
			c.expect("copied revision", copied, tt.copied)
			c.expect("forked", forked, tt.forked)
		})
	}
}
