package tier

import (
	"trine/internal/core"
	"trine/internal/core/record"
)

// Find is like front.Log.Find, and includes the records in the bucket.
func (s *Service) Find(f core.Find, done func(core.Found, error)) {
	if f.Kind != core.FindStamp && f.Kind != core.FindLastest {
		s.node.Find(f, done)
		return
	}
	s.node.Find(f, func(local core.Found, err error) {
		remote := local.Remote
		if local.Remote = nil; err != nil || remote == nil {
			done(local, err)
			return
		}
		x := &search{request: request{cache: &s.cache, until: s.now() + readWait}, ask: f, remote: remote, local: local, done: done}
		x.retry = func() { s.runtime.After(0, x.run) }
		x.retry()
	})
}

// search is a lookup by timestamp in the bucket. It starts over after each download. It runs outside the event loops,
// because it may decompress batches.
type search struct {
	request
	ask    core.Find
	remote *core.Remote
	local  core.Found // the result on disk
	done   func(core.Found, error)

	missing *piece // has stopped the current attempt
}

func (x *search) run() {
	x.missing = nil
	stamp := x.ask.Stamp
	if x.ask.Kind == core.FindLastest {
		stamp = x.highestStamp(x.remote.Objects)
	}
	found, err := x.local, error(nil)
	if x.missing == nil && (x.ask.Kind == core.FindStamp || stamp >= max(x.local.Stamp, 0)) {
		x.eachBatch(x.remote.Objects, stamp, func(e *core.Entry) bool {
			first, ok := record.FirstAt(e, stamp, x.remote.Start, e.Next())
			if ok {
				found = first
			}
			return !ok
		})
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	switch p := x.missing; {
	case p == nil:
	case p.ready(): // since it was requested
		x.retry()
		return
	case p.loading && x.now() < x.until:
		x.await([]*piece{p})
		return
	default:
		found, err = core.Found{Offset: -1, Stamp: -1}, unavailable("find", p)
	}
	x.end()
	// Any request for the stream provides a callback on its event loop.
	x.node.Find(core.Find{Stream: x.ask.Stream, Kind: core.FindStart, Here: true}, func(core.Found, error) { x.done(found, err) })
}

// highestStamp returns the highest timestamp in some objects. Only the first can have records below the stream's
// start, so the others need no download.
func (x *search) highestStamp(objects []core.TierObject) core.Stamp {
	highest := core.Stamp(-1)
	objects = core.ObjectsFrom(objects, x.remote.Start)
	for i := len(objects) - 1; i >= 0; i-- {
		o := &objects[i]
		if o.Base >= x.remote.Start || o.MaxStamp <= highest {
			highest = max(highest, o.MaxStamp)
			continue
		}
		at := &location{x.ask.Stream, x.remote.Directory, *o}
		p := x.need(at, nil)
		if p == nil {
			break
		}
		highest = max(highest, x.highestStamp(p.footer.objects))
		blocks := blocksFrom(p.footer.blocks, x.remote.Start)
		if len(blocks) == 0 {
			break
		}
		for _, b := range blocks[1:] {
			highest = max(highest, b.maxStamp)
		}
		x.eachInBlock(at, &blocks[0], func(e *core.Entry) bool {
			if h, _ := record.Parse(e.Data); e.Next() > x.remote.Start {
				highest = max(highest, h.Max)
			}
			return true
		})
	}
	return highest
}

// eachBatch calls visit for the batches in the blocks that have a timestamp at or above stamp. It stops, and returns
// false, when visit does or a piece is missing.
func (x *search) eachBatch(objects []core.TierObject, stamp core.Stamp, visit func(*core.Entry) bool) bool {
	for _, o := range core.ObjectsFrom(objects, x.remote.Start) {
		if o.MaxStamp < stamp {
			continue
		}
		at := &location{x.ask.Stream, x.remote.Directory, o}
		p := x.need(at, nil)
		if p == nil || !x.eachBatch(p.footer.objects, stamp, visit) {
			return false
		}
		blocks := blocksFrom(p.footer.blocks, x.remote.Start)
		for i := range blocks {
			if blocks[i].maxStamp >= stamp && !x.eachInBlock(at, &blocks[i], visit) {
				return false
			}
		}
	}
	return true
}

func (x *search) eachInBlock(at *location, b *block, visit func(*core.Entry) bool) bool {
	p := x.need(at, b)
	if p == nil {
		return false
	}
	for _, batch := range p.batches {
		h, _ := record.Parse(batch)
		if !visit(&core.Entry{Kind: core.EntryBatch, Epoch: h.Epoch, Base: h.Base, Count: h.Span(), Data: batch}) {
			return false
		}
	}
	return true
}

// need returns a piece if it is ready, and otherwise records it as missing.
func (x *search) need(at *location, b *block) *piece {
	x.mu.Lock()
	defer x.mu.Unlock()
	p := x.get(at, b)
	if !p.ready() {
		x.missing = p
		return nil
	}
	return p
}
