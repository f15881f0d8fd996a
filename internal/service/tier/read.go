package tier

import (
	"slices"
	"sort"

	"trine/internal/core"
	"trine/internal/core/record"
)

const (
	// readWait is how long a request for one stream waits for the bucket. sharedWait applies if it would delay others.
	readWait   = 10 * core.Second
	sharedWait = 500 * core.Millisecond

	readAheadBlocks = 24
)

// Read is like front.Log.Read, and includes the records in the bucket. If a read has both Polling and FailFast, a part
// that is still being downloaded gets an error, so a part is empty only if it has nothing to read.
func (s *Service) Read(r core.Read, done func([]core.ReadAnswer)) {
	s.node.Read(r, func(answers []core.ReadAnswer) {
		for i := range answers {
			if answers[i].Remote != nil {
				s.newRead(r, done).continueWith(answers)
				return
			}
		}
		done(answers)
	})
}

// remoteRead is a read with parts in the bucket. After each download, it repeats its request to the core, so that its
// result is current and its callback runs on an event loop.
type remoteRead struct {
	request
	ask      core.Read
	done     func([]core.ReadAnswer)
	watching bool
}

func (s *Service) newRead(ask core.Read, done func([]core.ReadAnswer)) *remoteRead {
	wait := readWait
	if ask.Polling {
		wait = min(max(ask.Wait, sharedWait), readWait)
	} else if len(ask.Parts) > 1 {
		wait = sharedWait
	}
	ask.Wait, ask.BytesMin = 0, 0
	x := &remoteRead{request: request{cache: &s.cache, until: s.now() + wait}, ask: ask, done: done}
	x.retry = func() { s.node.Read(x.ask, x.continueWith) }
	return x
}

func (x *remoteRead) continueWith(answers []core.ReadAnswer) {
	if done := x.complete(answers); done != nil {
		done(answers)
	}
}

// complete fills in the remote parts. It returns the callback if the answers are final, and otherwise waits.
func (x *remoteRead) complete(answers []core.ReadAnswer) func([]core.ReadAnswer) {
	x.mu.Lock()
	defer x.mu.Unlock()
	left := x.ask.BytesMax
	if left <= 0 {
		left = 1 << 30
	}
	var local []core.ReadPart
	news := false
	for i := range answers {
		if a := &answers[i]; a.Remote == nil {
			left -= totalSize(a.Batches)
			local, news = append(local, x.ask.Parts[i]), news || len(a.Batches) > 0 || a.Err != nil || a.Diverging != nil
		}
	}
	var loading []*piece
	failed := false
	for i := range answers {
		a, part := &answers[i], &x.ask.Parts[i]
		remote := a.Remote
		if remote == nil {
			continue
		}
		if a.Remote, a.Err = nil, nil; left <= 0 {
			continue
		}
		switch p := x.fill(remote, part, min(part.BytesMax, left), a); {
		case p == nil:
			left, news = left-totalSize(a.Batches), true
		case p.loading:
			left, loading = left-max(part.BytesMax, int(p.size)), append(loading, p)
			if !x.ask.Polling || x.ask.FailFast || x.now()-p.changed >= slowDownload {
				a.Err = unavailable("read", p)
			}
		default:
			a.Err, failed = unavailable("read", p), true
		}
	}
	// A polling consumer would repeat a failed read at once, so its error waits like a read without records.
	waits := !x.ask.Polling && len(loading) > 0 || x.ask.Polling && !news && (failed || len(loading) > 0)
	if !waits || x.now() >= x.until {
		x.end()
		done := x.done
		x.done = nil
		return done
	}
	for i := range answers {
		answers[i].Lent.Free()
	}
	x.await(loading)
	x.watch(local)
	return nil
}

// watch ends the wait of a polling read when one of its local parts has records.
func (x *remoteRead) watch(local []core.ReadPart) {
	if !x.ask.Polling || x.watching || len(local) == 0 {
		return
	}
	x.watching = true
	watch := x.ask
	watch.Parts, watch.BytesMin, watch.BytesMax, watch.Wait, watch.Borrow = local, 1, 1, x.until-x.now(), false
	x.node.Read(watch, func([]core.ReadAnswer) { x.expire() })
}

// fill takes a part's batches from the cache. If it has none, it returns the piece that is missing.
func (x *remoteRead) fill(remote *core.Remote, part *core.ReadPart, bytesMax int, a *core.ReadAnswer) *piece {
	at, p := locate(x.get, part.Stream, remote, part.From)
	if !p.ready() {
		return p
	}
	size, next, sequential := 0, part.From, false
	blocks := blocksFrom(p.footer.blocks, next)
	for i := range blocks {
		b := x.get(at, &blocks[i])
		if !b.ready() && size == 0 {
			return b
		}
		if !b.ready() {
			break
		}
		first := sort.Search(len(b.batches), func(k int) bool { return nextOffset(b.batches[k]) > next })
		for _, batch := range b.batches[first:] {
			if size > 0 && size+len(batch) > bytesMax {
				break
			}
			a.Batches, size, next = append(a.Batches, batch), size+len(batch), nextOffset(batch)
		}
		sequential, b.served = sequential || b.served || next == blocks[i].next, true
		if next < blocks[i].next || size >= bytesMax || i == readAheadBlocks {
			break
		}
	}
	if x.ask.Stable {
		a.Aborted = p.footer.abortedIn(part.From, next)
	}
	if sequential {
		x.readAhead(part.Stream, remote, next)
	}
	return nil
}

// readAhead starts the downloads of the blocks from an offset on.
func (c *cache) readAhead(stream core.StreamID, remote *core.Remote, from core.Offset) {
	for n := readAheadBlocks; n > 0; {
		at, p := locate(c.prefetch, stream, remote, from)
		if !p.ready() {
			return
		}
		blocks := blocksFrom(p.footer.blocks, from)
		for i := range min(len(blocks), n) {
			c.prefetch(at, &blocks[i])
		}
		n, from = n-len(blocks), at.object.Next
	}
}

// locate returns the data object that contains an offset, and its footer. If an index is not ready, it returns that
// instead. The piece is nil if remote has no such object.
func locate(get func(*location, *block) *piece, stream core.StreamID, remote *core.Remote, o core.Offset) (*location, *piece) {
	for objects := core.ObjectsFrom(remote.Objects, o); len(objects) > 0; {
		at := &location{stream, remote.Directory, objects[0]}
		p := get(at, nil)
		if !p.ready() || at.object.Listed == 0 {
			return at, p
		}
		objects = core.ObjectsFrom(p.footer.objects, o)
	}
	return nil, nil
}

func blocksFrom(blocks []block, o core.Offset) []block {
	i, _ := slices.BinarySearchFunc(blocks, o+1, func(b block, o core.Offset) int { return int(b.next - o) })
	return blocks[i:]
}

// nextOffset returns the offset that follows a valid batch.
func nextOffset(batch []byte) core.Offset {
	h, _ := record.Parse(batch)
	return h.Next()
}

func totalSize(batches [][]byte) (size int) {
	for _, b := range batches {
		size += len(b)
	}
	return size
}
