package messages

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"trine/internal/core"
	"trine/internal/service/bulk"
	"trine/internal/util/uptime"
)

// Limits of the work for searches. A request stops at the end of the round in which it reaches one.
const (
	searchTime       = 300 * time.Millisecond
	searchBytes      = 256 << 20 // of records, after decompression
	searchesMax      = 4         // concurrent requests on a node
	searchQueueTime  = 2 * time.Second
	searchWorkers    = 4  // partitions that a request scans concurrently
	searchOpeners    = 16 // partitions whose offsets a request looks up concurrently
	searchReadWait   = 4 * time.Second
	searchMemoryHeld = 2 * browseBytesMax // matches that are returned or wait for their turn
)

// SearchResult is the outcome of one search request.
type SearchResult struct {
	Items   []Message `json:"items"`
	Cursor  string    `json:"cursor,omitempty"` // continues the search; empty when it is complete
	End     string    `json:"end,omitempty"`    // for Query.After; only in the first result of a search
	Scanned int64     `json:"scanned"`          // offsets since the search began
	Total   int64     `json:"total"`
	Missing []int     `json:"missing,omitempty"` // partitions that could not be searched completely
	// Removed counts the offsets since Query.After that were no longer stored when the search began.
	Removed          int64             `json:"removed,omitempty"`
	OpenTransactions []OpenTransaction `json:"open_transactions,omitempty"` // only in the first result
}

// search is the state of one request. It merges the partitions by timestamp: it always scans those that are furthest
// behind, and returns a match once no other partition can precede it.
type search struct {
	browser  *Browser
	query    *Query
	newest   bool
	parts    []*searchPartition
	scanners []scanner
	result   SearchResult
	returned int // bytes in result.Items
}

// searchPartition is one partition during a request.
type searchPartition struct {
	searchRange
	number  int
	stream  *core.Stream
	matches []Message // found but not returned yet, in the query's order
	err     error
}

// Search returns the next messages of a queue or topic that match a query, without consuming them. It does a bounded
// amount of work, so a result may have no items but a cursor. The caller must check the permission to read.
func (br *Browser) Search(ctx context.Context, t *bulk.Target, q *Query) (_ *SearchResult, err error) {
	defer nameTarget(&err, t)
	if err := q.validate(); err != nil {
		return nil, err
	}
	select {
	case br.searches <- struct{}{}:
		defer func() { <-br.searches }()
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-time.After(searchQueueTime):
		return nil, core.Fail("search messages", core.Unavailable, "this node is already running %d searches; retry shortly", searchesMax)
	}
	scanners, release, err := br.reserveScanners(ctx, searchWorkers)
	if err != nil {
		return nil, err
	}
	defer release()
	x := &search{browser: br, query: q, newest: q.Order == "newest", result: SearchResult{Items: []Message{}}}
	x.scanners = make([]scanner, scanners)
	for i := range x.scanners {
		x.scanners[i] = scanner{browser: br, matcher: newMatcher(q, t.Protocol == "rocketmq")}
		defer x.scanners[i].coder.Close()
	}
	if err := x.open(ctx, t); err != nil {
		return nil, err
	}
	for began := uptime.Now(); ctx.Err() == nil && x.scanRound(ctx); {
		if full := x.merge(); full || x.overBudget() || uptime.Since(began) >= searchTime {
			break
		}
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	return x.finish()
}

// open determines the range of each partition, from the cursor if there is one.
func (x *search) open(ctx context.Context, t *bulk.Target) error {
	q, streams := x.query, t.Streams
	cursor, err := decodeRanges("cursor", q.Cursor, streams)
	if err != nil {
		return err
	}
	after, err := decodeRanges("after", q.After, streams)
	if err != nil {
		return err
	}
	for i, st := range streams {
		if r, listed := cursor[st.ID]; (listed || cursor == nil) && (q.Partition == nil || *q.Partition == i) {
			r.Stream = st.ID
			x.parts = append(x.parts, &searchPartition{searchRange: r, number: i, stream: st})
		}
	}
	if len(x.parts) == 0 {
		return &core.Error{Op: "search messages", Name: t.Name, Kind: core.NotExist, Detail: "no such partition"}
	}
	if cursor != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, searchReadWait)
	defer cancel()
	bounds := make([]core.ReadAnswer, len(x.parts))
	inParallel(len(x.parts), searchOpeners, func(i int) {
		p := x.parts[i]
		var err error
		bounds[i], err = x.locate(ctx, p, after[p.Stream].To)
		p.fail(err)
	})
	ends := make([]searchRange, len(x.parts))
	for i, p := range x.parts {
		b := &bounds[i]
		previous, listed := after[p.Stream]
		endKnown := listed && !previous.Failed
		if p.Failed { // a later search begins where this one should have
			ends[i] = searchRange{Stream: p.Stream, To: previous.To, Failed: !endKnown}
			continue
		}
		ends[i] = searchRange{Stream: p.Stream, To: max(previous.To, b.Stable)}
		if endKnown {
			x.result.Removed += int64(max(0, b.Start-previous.To))
		}
		if b.Stable < b.Committed {
			x.result.OpenTransactions = append(x.result.OpenTransactions, OpenTransaction{p.number, b.Stable, b.Committed})
		}
	}
	x.result.End = encodeRanges(ends)
	return nil
}

// locate sets a partition's range to the stored offsets that can match, and returns the bounds of its log.
func (x *search) locate(ctx context.Context, p *searchPartition, after core.Offset) (core.ReadAnswer, error) {
	q := x.query
	bounds, err := x.browser.Bounds(ctx, p.stream)
	if err != nil {
		return bounds, err
	}
	from, to := max(bounds.Start, after, q.FromOffset), bounds.Stable
	if q.ToOffset != nil && *q.ToOffset < to {
		to = *q.ToOffset + 1
	}
	// Timestamps need not increase with offsets, so Until cannot narrow the range in the same way.
	if q.Since != nil && from < to {
		first, err := x.browser.Find(ctx, core.Find{Stream: p.Stream, Kind: core.FindStamp, Stamp: *q.Since})
		if err != nil {
			return bounds, err
		}
		if from = max(from, first); first < 0 {
			from = to
		}
	}
	if p.stream.Queue != nil && !q.Settled && from < to {
		states, err := x.browser.queueState(ctx, p.stream, from)
		if err != nil {
			return bounds, err
		}
		from = max(from, states.First())
	}
	p.From, p.To = min(from, to), to
	p.Total = int64(p.To - p.From)
	return bounds, nil
}

// inParallel calls do for 0 to n-1, at most limit at a time, and waits for all calls.
func inParallel(n, limit int, do func(int)) {
	var wait sync.WaitGroup
	slots := make(chan struct{}, limit)
	for i := range n {
		slots <- struct{}{}
		wait.Go(func() { // waited for below
			do(i)
			<-slots
		})
	}
	wait.Wait()
}

// fail excludes the rest of the partition from the search, unless err is nil.
func (p *searchPartition) fail(err error) {
	if err != nil {
		p.err, p.Failed = err, true
	}
}

// active reports whether the partition may have more matches.
func (p *searchPartition) active() bool { return len(p.matches) > 0 || !p.Failed && p.From < p.To }

// position returns the timestamp of the partition's next match, or else the one that its scan has reached.
func (p *searchPartition) position() *core.Stamp {
	if len(p.matches) > 0 {
		return (*core.Stamp)(&p.matches[0].At)
	}
	return p.Time
}

// compare orders partitions by whose turn it is. Unread partitions are first; in a tie, one with a match wins.
func (x *search) compare(a, b *searchPartition) int {
	at, bt := a.position(), b.position()
	switch {
	case at == nil && bt == nil:
		return 0
	case at == nil:
		return -1
	case bt == nil:
		return 1
	case x.newest:
		at, bt = bt, at
	}
	return cmp.Or(cmp.Compare(*at, *bt), cmp.Compare(min(len(b.matches), 1), min(len(a.matches), 1)))
}

// scanRound advances the partitions that are furthest behind by one step. It returns false if none is left.
func (x *search) scanRound(ctx context.Context) bool {
	next := slices.DeleteFunc(slices.Clone(x.parts), func(p *searchPartition) bool { return !p.active() || len(p.matches) > 0 })
	slices.SortStableFunc(next, x.compare)
	ctx, cancel := context.WithTimeout(ctx, searchReadWait)
	defer cancel()
	inParallel(min(len(next), len(x.scanners)), len(x.scanners), func(i int) {
		step := x.scanners[i].forward
		if x.newest {
			step = x.scanners[i].backward
		}
		next[i].fail(step(ctx, next[i]))
	})
	return len(next) > 0
}

// merge moves matches to the result until a partition needs scanning, and reports whether the result is full.
func (x *search) merge() (full bool) {
	for len(x.result.Items) < x.query.Max && x.returned < browseBytesMax {
		var first *searchPartition
		for _, p := range x.parts {
			if p.active() && (first == nil || x.compare(p, first) < 0) {
				first = p
			}
		}
		if first == nil || len(first.matches) == 0 {
			return false
		}
		x.result.Items = append(x.result.Items, first.matches[0])
		x.returned += first.matches[0].size()
		first.matches = first.matches[1:]
	}
	return true
}

// overBudget reports whether the request has scanned or holds too many bytes.
func (x *search) overBudget() bool {
	scanned, held := 0, x.returned
	for i := range x.scanners {
		scanned += x.scanners[i].scanned
	}
	for _, p := range x.parts {
		for i := range p.matches {
			held += p.matches[i].size()
		}
	}
	return scanned >= searchBytes || held >= searchMemoryHeld
}

// finish computes the progress and the cursor. It fails if no partition could be read.
func (x *search) finish() (*SearchResult, error) {
	if !slices.ContainsFunc(x.parts, func(p *searchPartition) bool { return p.err == nil }) {
		return nil, x.parts[0].err
	}
	r, ranges, complete := &x.result, make([]searchRange, len(x.parts)), true
	for i, p := range x.parts {
		if len(p.matches) > 0 { // the next request finds these again
			if p.Time = p.position(); x.newest {
				p.To = p.matches[0].Offset + 1
			} else {
				p.From = p.matches[0].Offset
			}
		}
		if p.Failed {
			r.Missing = append(r.Missing, p.number)
		}
		r.Total += p.Total
		r.Scanned += p.Total - int64(max(0, p.To-p.From))
		ranges[i], complete = p.searchRange, complete && !p.active()
	}
	if !complete {
		r.Cursor = encodeRanges(ranges)
	}
	return r, nil
}
