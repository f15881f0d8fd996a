package sim

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/core/shard"
	"trine/internal/core/shard/request"
	"trine/internal/standby"
)

const claimKey = "cluster/link-claim"

// host is the front end of one process. Its callbacks run in order, wait while the process is paused, and are lost
// when it ends.
type host struct {
	s   *site
	x   *sites
	n   *Node
	run int

	mailbox   []func()
	scheduled bool

	worker   *standby.Worker
	claim    core.Revision // under which the worker runs
	claiming bool
	polledAt core.Time // when the worker sent the last request that got a response

	consumers map[core.StreamID]bool
}

func newHost(s *site, n *Node) *host {
	return &host{s: s, x: s.x, n: n, run: n.run, consumers: map[core.StreamID]bool{}}
}

func (h *host) alive() bool { return h.n.up && h.n.run == h.run }

func (h *host) post(f func()) {
	if h.mailbox = append(h.mailbox, f); !h.scheduled {
		h.scheduled = true
		h.x.After(h.x.between(0, 50*core.Microsecond), h.drain)
	}
}

func (h *host) drain() {
	for h.alive() && len(h.mailbox) > 0 {
		if h.n.paused {
			h.x.After(20*core.Millisecond, h.drain)
			return
		}
		f := h.mailbox[0]
		h.mailbox = h.mailbox[1:]
		f()
	}
	h.scheduled = false
}

func (h *host) after(d core.Time, f func()) { h.x.After(d, func() { h.post(f) }) }

func (h *host) ask(a request.Request) {
	if h.alive() {
		h.n.Ask(a)
	}
}

// posted returns a callback for the shard that runs done on the host.
func (h *host) posted(done func(error)) func(error) {
	return func(err error) { h.post(func() { done(err) }) }
}

func (h *host) putting(changes []core.Change) func(done func(error)) {
	return func(done func(error)) {
		h.ask(&request.Put{Changes: changes, Done: func(_ core.Revision, err error) { h.posted(done)(err) }})
	}
}

func (h *host) isStream(name string, id core.StreamID) bool {
	s := h.n.Streams[name]
	return s != nil && s.ID == id
}

func (h *host) sync(done func(error)) { h.ask(&request.Sync{Done: h.posted(done)}) }

// appendFunc adapts a function to core.Appender.
type appendFunc func(core.Appended, error)

func (f appendFunc) Appended(_ uint64, a core.Appended, err error) { f(a, err) }

func (h *host) viewChanged(v *shard.View) {
	if len(v.Gone)+len(v.Streams)+len(v.Documents)+len(v.Nodes) == 0 {
		return
	}
	gone, streams, documents := slices.Clone(v.Gone), slices.Clone(v.Streams), slices.Clone(v.Documents)
	h.post(func() {
		if w := h.worker; w != nil {
			for _, s := range gone {
				w.StreamChanged(s, true)
			}
			for _, s := range streams {
				w.StreamChanged(s, false)
			}
			for _, d := range documents {
				w.DocumentChanged(d.Key)
			}
		}
		for _, s := range streams {
			h.consume(s)
		}
		h.followClaim()
	})
}

// followClaim runs the worker while this process owns the claim, and competes for the claim while no process does.
func (h *host) followClaim() {
	claim, claimed := h.n.Docs[claimKey]
	if h.worker != nil && claim.Revision != h.claim {
		h.worker.Stop()
		h.worker = nil
	}
	owner := core.Owner{Node: h.n.ID, Incarnation: h.n.self.Incarnation, Conn: 1}
	switch _, linked := h.n.Docs[standby.StateKey]; {
	case !linked || h.worker != nil:
	case claim.Owner == owner:
		h.x.count("worker started")
		h.x.log("%s: node %d runs the link", h.s.name, h.n.ID)
		h.claim, h.polledAt = claim.Revision, 0
		h.worker = standby.Start(standby.Config{Env: siteEnv{h, true}, Peer: sitePeer{h}, Rules: siteRules{h},
			FetchBytesMax: standby.LargeFetchBytes, Cluster: h.s.w.Seed,
			Claim: core.Change{Key: claimKey, Expect: claim.Revision, Check: true}})
	case !claimed && !h.claiming && h.n.Member:
		h.claiming = true
		h.putting([]core.Change{{Key: claimKey, Value: []byte{1}, Expect: core.NoRevision, Owner: owner}})(func(error) {
			h.after(100*core.Millisecond, func() {
				h.claiming = false
				h.followClaim()
			})
		})
	}
}

// siteEnv implements standby.Env.
type siteEnv struct {
	*host
	forWorker bool // its calls can spring a trap
}

func (e siteEnv) Now() core.Now               { return e.n.now() }
func (e siteEnv) After(d core.Time, f func()) { e.after(d, f) }
func (e siteEnv) Self() core.Peer             { return e.n.self }
func (e siteEnv) Version() int                { return e.n.Version }
func (e siteEnv) Nodes() []core.NodeInfo      { return e.n.Infos }

func (e siteEnv) Lookup(name string) *core.Stream { return e.n.Streams[name] }

func (e siteEnv) List(prefix string) []*core.Stream { return withPrefix(e.n.Streams, prefix) }

func (e siteEnv) Documents(prefix string) []core.Document { return withPrefix(e.n.Docs, prefix) }

func (e siteEnv) Get(key string) (core.Document, bool) {
	d, found := e.n.Docs[key]
	return d, found
}

func withPrefix[V any](m map[string]V, prefix string) (values []V) {
	for _, key := range slices.Sorted(maps.Keys(m)) {
		if strings.HasPrefix(key, prefix) {
			values = append(values, m[key])
		}
	}
	return values
}

// write runs an operation that has an effect. It sometimes reports an unknown outcome instead of the result; the
// operation then takes effect at once, later or never.
func (e siteEnv) write(call string, operation func(done func(error)), done func(error)) {
	x := e.x
	if unknown := e.forWorker && e.intercept(call); !unknown && (x.calm || !x.chance(1)) {
		operation(done)
		return
	}
	x.count("unknown outcome")
	e.after(x.between(0, 100*core.Millisecond), func() { done(errTimeout) })
	if x.chance(80) {
		delay := core.Time(0)
		if x.chance(50) {
			delay = x.between(0, 2*core.Second)
		}
		x.After(delay, func() { operation(func(error) {}) })
	}
}

func (e siteEnv) Put(changes []core.Change, done func(error)) {
	e.write("Put", e.putting(e.x.plant.put(e.host, changes)), done)
}

func (e siteEnv) Sync(done func(error)) { e.write("Sync", e.sync, done) }

func (e siteEnv) Append(appends []core.Append, done func(error)) {
	e.write("Append", e.x.plant.append(e.host, appends, func(done func(error)) {
		var first error
		pending := len(appends)
		for i := range appends {
			appends[i].To = appendFunc(func(_ core.Appended, err error) {
				first = cmp.Or(first, err)
				if pending--; pending == 0 {
					e.posted(done)(first)
				}
			})
		}
		e.ask(&request.Append{Appends: appends})
	}), done)
}

func (e siteEnv) Trim(t core.Trim, done func(error)) {
	e.write("Trim", func(done func(error)) {
		e.ask(&request.Trim{Args: &t, Done: func(_ core.Offset, err error) { e.posted(done)(err) }})
	}, done)
}

func (e siteEnv) Adopt(a core.Adoption, done func(error)) {
	e.write("Adopt", func(done func(error)) { e.ask(&request.Adopt{Args: &a, Done: e.posted(done)}) }, done)
}

func (e siteEnv) Track(r core.TrackRequest, done func(error)) {
	e.write("Track", func(done func(error)) {
		e.ask(&request.Track{Args: &r, Done: func(_ core.Tracking, err error) { e.posted(done)(err) }})
	}, done)
}

func (e siteEnv) Read(r core.Read, done func([]core.ReadAnswer)) {
	e.ask(&request.Read{Args: &r, Done: func(answers []core.ReadAnswer) {
		e.x.plant.read(e.host, &r, answers)
		for i, part := range r.Parts {
			if slices.ContainsFunc(e.x.wan.stalled, func(name string) bool { return e.isStream(name, part.Stream) }) {
				answers[i] = core.ReadAnswer{Err: errRefused}
			}
		}
		e.post(func() { done(answers) })
	}})
}

func (e siteEnv) Find(f core.Find, done func(core.Found, error)) {
	e.intercept("Find")
	e.ask(&request.Find{Args: &f, Done: func(found core.Found, err error) { e.post(func() { done(found, err) }) }})
}

func (e siteEnv) Progress(a core.ProgressAsk, done func(core.ProgressReport, error)) {
	if e.forWorker {
		e.intercept("Progress")
	}
	if e.x.forgetful {
		a.Retain = 0
	}
	e.ask(&request.Progress{Args: &a, Done: func(r core.ProgressReport) {
		e.x.plant.progress(e.host, &r)
		e.post(func() { done(r, nil) })
	}})
}

func (e siteEnv) CallNode(id core.NodeID, request []byte, done func([]byte, error)) {
	n, wire := e.s.w.Nodes[id-1], e.s.w.wire(e.n.ID, id)
	respond := e.withTimeout(done)
	if !n.up || wire.refuse {
		respond(nil, errRefused)
		return
	}
	callee := e.s.host(n)
	if !wire.cut(e.n) {
		callee.after(e.x.between(0, core.Millisecond), func() {
			standby.ServeProgress(siteEnv{host: callee}, request, func(b []byte, err error) {
				if !wire.cut(n) {
					respond(b, err)
				}
			})
		})
	}
}

var errRefused = core.Fail("simulate", core.Unavailable, "connection refused")

// withTimeout returns a function that passes its first result to done, or a timeout if there is none in time.
func (h *host) withTimeout(done func([]byte, error)) func([]byte, error) {
	finished := false
	finish := func(b []byte, err error) {
		if !finished {
			finished = true
			h.post(func() { done(b, err) })
		}
	}
	h.x.After(2*core.Second, func() { finish(nil, errTimeout) })
	return finish
}
