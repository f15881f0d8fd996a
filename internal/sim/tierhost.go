package sim

import (
	"context"
	"log/slog"
	"time"

	"trine/internal/core"
	"trine/internal/core/shard"
	"trine/internal/core/shard/request"
	"trine/internal/service/tier"
)

// tiering is the tiered storage of a world.
type tiering struct {
	*bucket
	options tier.Options

	// onManifest is called when a node has read a manifest for a sweep. It may be nil.
	onManifest func(*Node)
}

// EnableTiering configures a bucket and very small objects for the nodes that start after the call.
func (w *World) EnableTiering() {
	b := &bucket{w: w, objects: map[string][]byte{}}
	w.tiering = &tiering{bucket: b, options: tier.Options{Store: b, Log: slog.New(slog.DiscardHandler),
		ObjectBytes: 4 << 10, BlockBytes: 1 << 10, CacheBytes: 32 << 10, IndexObjects: 3,
		UploadInterval: 500 * time.Millisecond, DeleteDelay: 700 * time.Millisecond, PollInterval: 100 * time.Millisecond,
		MarkerInterval: time.Second}}
}

// tierHost adapts one process of a node to tier.Node and tier.Runtime.
type tierHost struct {
	n   *Node
	run int
}

func (n *Node) startTier() {
	if t := n.w.tiering; t != nil {
		h := tierHost{n, n.run}
		n.tier = tier.Start(h, h, t.options)
	}
}

// askTier passes reads and lookups through the node's tier service, as a real node does, and reports whether it did.
func (n *Node) askTier(a request.Request) bool {
	if n.tier == nil {
		return false
	}
	switch a := a.(type) {
	case *request.Read:
		n.tier.Read(*a.Args, a.Done)
	case *request.Find:
		n.tier.Find(*a.Args, a.Done)
	default:
		return false
	}
	return true
}

func (h tierHost) alive() bool { return h.n.up && h.n.run == h.run }

func (h tierHost) ask(a request.Request) {
	if h.alive() {
		h.n.push(shard.Event{Kind: shard.Asked, Ask: a})
	}
}

func (h tierHost) Now() core.Now  { return h.n.now() }
func (h tierHost) Random() uint64 { return h.n.w.rng.Uint64() }

func (h tierHost) After(d core.Time, f func()) {
	h.n.w.After(d, func() {
		switch {
		case !h.alive():
		case h.n.paused:
			h.After(20*core.Millisecond, f)
		default:
			f()
		}
	})
}

func (h tierHost) Go(work func(context.Context) error, done func(error)) {
	w, b := h.n.w, h.n.w.tiering.bucket
	latency := b.latency
	if latency == 0 {
		latency = w.between(core.Millisecond, 40*core.Millisecond)
	}
	h.After(latency/2, func() {
		if b.hangs() {
			h.After(min(b.hangsTill-w.now, bucketTimeout), func() { done(errBucket) })
			return
		}
		err := work(context.Background())
		h.After(latency/2, func() { done(err) })
	})
}

func (h tierHost) Read(r core.Read, done func([]core.ReadAnswer)) {
	h.ask(&request.Read{Args: &r, Done: func(answers []core.ReadAnswer) {
		if r.Identify {
			h.n.w.lies.uploadRead(&answers[0])
		}
		done(answers)
	}})
}

func (h tierHost) Find(f core.Find, done func(core.Found, error)) {
	h.ask(&request.Find{Args: &f, Done: done})
}

func (h tierHost) Tiered(poll core.TierPoll, done func([]*core.TierFigures)) {
	h.ask(&request.ListTiered{Args: &poll, Done: func(all []*core.TierFigures) {
		for _, f := range all {
			h.addPending(f)
		}
		done(all)
	}})
}

func (h tierHost) Tier(r core.TierRequest, done func(*core.TierFigures, error)) {
	h.ask(&request.Tier{Args: &r, Done: func(f *core.TierFigures, err error) {
		if w := h.n.w; err == nil {
			if h.addPending(f); r.Update == nil && r.Trim == 0 && w.tiering.onManifest != nil {
				w.tiering.onManifest(h.n)
				w.lies.sweptManifest(f)
			}
		}
		done(f, err)
	}})
}

func (h tierHost) LimitWrites(l core.WriteLimit, done func(bool)) {
	h.ask(&request.Limit{Args: &l, Done: done})
}

func (h tierHost) addPending(f *core.TierFigures) {
	f.PendingBytes, f.PendingBytesMin = h.n.j.BytesFrom(f.Stream.ID, f.NextUpload())
}

func (h tierHost) List(prefix string) []*core.Stream {
	return h.n.w.lies.streams(withPrefix(h.n.Streams, prefix))
}

func (h tierHost) Get(key string) (core.Document, bool) {
	d, found := h.n.Docs[key]
	return d, found
}

func (h tierHost) Put(changes []core.Change, done func(core.Revision, error)) {
	h.ask(&request.Put{Changes: changes, Done: done})
}

func (h tierHost) Sync(done func(error)) { h.ask(&request.Sync{Done: done}) }
