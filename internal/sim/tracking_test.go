package sim

import (
	"errors"
	"fmt"
	"reflect"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/stream/dedup"
)

// The bugs that nodeAPI plants between a publisher and the core.
const (
	unconditionalAppend = "a named producer's batch is not compared with its highest ID"
	ignoredConflict     = "a refused batch is confirmed"
)

// nodeAPI is the part of the broker API that package dedup uses.
type nodeAPI struct {
	front.Core
	n *Node
}

type nodeStreams struct {
	front.Streams
	n *Node
}

func (a nodeAPI) Streams() front.Streams { return nodeStreams{n: a.n} }

func (s nodeStreams) Track(r core.TrackRequest, done func(core.Tracking, error)) {
	s.n.Ask(&request.Track{Args: &r, Done: done})
}

func (a nodeAPI) append(batch core.Append, done func(error)) {
	w := a.n.w
	if w.lies.is(unconditionalAppend) && w.chance(5) {
		w.lies.Times++
		batch.Named = nil
	}
	batch.To = appendFunc(func(_ core.Appended, err error) {
		if core.KindOf(err) == core.Conflict {
			if w.fired("conflict"); w.lies.is(ignoredConflict) {
				w.lies.Times++
				err = nil
			}
		}
		done(err)
	})
	a.n.Ask(&request.Append{Appends: []core.Append{batch}})
}

// namedClient is an application with a deduplicating producer and a consumer that stores offsets. It often moves to
// another node, where it resends what is unconfirmed and some of what is confirmed. Its earlier connections continue.
type namedClient struct {
	s    *subject
	name string

	n         *Node
	run       int
	publisher *dedup.Publisher
	created   int // entries
	next      int // the next one for the current publisher
	confirmed int // all entries below it

	stored, storing uint64 // the last offset that was acknowledged, and the last one that was sent
}

// idOf returns the publishing ID of an entry. IDs begin at 0 and have gaps.
func idOf(entry int) uint64 { return 3 * uint64(entry) }

// values returns the records of an entry.
func (c *namedClient) values(entry int) (all []string) {
	for i := range 1 + entry%3 {
		all = append(all, fmt.Sprintf("%s.%06d-%d", c.name, entry, i))
	}
	return all
}

func (c *namedClient) connect() {
	w := c.s.w
	c.n = w.Nodes[w.rng.IntN(len(w.Nodes))]
	c.run, c.next = c.n.run, max(c.confirmed-w.rng.IntN(5), 0)
	var p *dedup.Publisher
	api := nodeAPI{n: c.n}
	p = dedup.NewPublisher(dedup.Config{Core: api, Append: api.append, Stream: c.s.id, Reference: c.name,
		Locked: func(do func()) { do() },
		Done: func(ids []uint64, _ int, err error) {
			if err == nil {
				c.confirm(ids)
			} else if c.publisher == p {
				c.publisher = nil
			}
		}})
	c.publisher = p
}

func (c *namedClient) confirm(ids []uint64) {
	for _, id := range ids {
		entry := int(id / 3)
		for _, v := range c.values(entry) {
			c.s.acked[v] = true
		}
		c.confirmed = max(c.confirmed, entry+1)
	}
}

func (c *namedClient) act() {
	w := c.s.w
	if c.s.stop && c.confirmed == c.created {
		return
	}
	w.After(w.between(core.Millisecond, 20*core.Millisecond), c.act)
	if c.publisher == nil || !c.n.up || c.n.run != c.run || w.chance(5) {
		c.connect()
	}
	if !c.n.runs() || !c.n.Member {
		return
	}
	if !c.s.stop && c.created < c.confirmed+40 {
		c.created += w.rng.IntN(4)
	}
	for end := min(c.created, c.next+1+w.rng.IntN(8)); c.next < end; c.next++ {
		var records []core.Record
		for _, v := range c.values(c.next) {
			c.s.sent[v] = true
			records = append(records, core.Record{Stamp: -1, Value: []byte(v)})
		}
		c.publisher.Add(idOf(c.next), records, 1)
	}
	if c.publisher.Flush(); w.chance(20) {
		c.query(nil)
	}
}

// storeOffsets stores increasing offsets, one at a time.
func (c *namedClient) storeOffsets() {
	w, n := c.s.w, c.s.w.Nodes[0]
	if c.s.stop {
		return
	}
	c.storing++
	offset, run, answered := c.storing, n.run, false
	update := core.Tracking{Offsets: []core.Tracked{{Name: c.name, Value: offset}}}
	nodeStreams{n: n}.Track(core.TrackRequest{Stream: c.s.id, Update: update}, func(_ core.Tracking, err error) {
		if answered = true; err == nil {
			c.stored = offset
		}
	})
	var poll func()
	poll = func() {
		if answered || !n.up || n.run != run {
			c.storeOffsets()
		} else {
			w.After(50*core.Millisecond, poll)
		}
	}
	w.After(50*core.Millisecond, poll)
}

// query checks that a node reports everything that was acknowledged. A reported ID counts as a confirm, because
// applications continue behind it.
func (c *namedClient) query(answered *bool) {
	confirmed, stored := c.confirmed, c.stored
	nodeStreams{n: c.n}.Track(core.TrackRequest{Stream: c.s.id, Name: c.name}, func(t core.Tracking, err error) {
		if err != nil {
			return
		}
		if answered != nil {
			*answered = true
		}
		if confirmed > 0 && (len(t.Producers) == 0 || t.Producers[0].Value < idOf(confirmed-1)) {
			c.s.broken(WentBack, "ID %d of %s was confirmed, but the query returned %v", idOf(confirmed-1), c.name, t.Producers)
		}
		if stored > 0 && (len(t.Offsets) == 0 || t.Offsets[0].Value < stored) {
			c.s.broken(Lost, "offset %d of %s was stored, but the query returned %v", stored, c.name, t.Offsets)
		}
		for _, p := range t.Producers {
			c.confirm([]uint64{p.Value})
		}
	})
}

func runNamedClients(seed uint64, plant string) *Report {
	return runWith(3, seed, siteTrace(), plant, func(r *runner) {
		w := r.w
		if w.tiny = seed%2 == 0; w.tiny {
			w.opt.TailBytes = 4 << 10 // checkpoints all the time
		}
		policies := []core.Policy{core.Majority(3), core.Mirror(3, core.FlushEach), core.InSync(3, 2, core.FlushEach)}
		s := r.subject("log", policies[seed%3], false)
		if s.changes = w.chance(30); !r.begin() || !r.load(s) {
			return
		}
		clients := []*namedClient{{s: s, name: "a"}, {s: s, name: "b"}}
		for _, c := range clients {
			c.act()
			c.storeOffsets()
		}
		w.After(w.between(100*core.Millisecond, core.Second), r.fault)
		w.Run(faultTime)
		if r.heal(); !w.Until(20*core.Second, r.allMembers) {
			r.fail(Stuck, "the cluster did not recover")
			return
		}
		w.Run(2 * core.Second)
		s.stop = true
		for _, c := range clients {
			answered := false
			finished := w.Until(10*core.Second, func() bool { return c.confirmed == c.created })
			if c.query(&answered); !finished || c.stored == 0 || !w.Until(10*core.Second, func() bool { return answered }) {
				r.fail(Stuck, "%s: %d of %d entries confirmed, offset %d stored", c.name, c.confirmed, c.created, c.stored)
			}
			for entry := range c.confirmed {
				c.confirm([]uint64{idOf(entry)}) // a confirm covers all lower IDs
			}
		}
		w.Run(2 * core.Second)
		s.check()
		for _, n := range w.Nodes {
			w.check(n)
		}
	})
}

func TestNamedProducersStoreEveryEntryExactlyOnce(t *testing.T) {
	t.Parallel()
	n, fired := seeds(t, 12), map[string]int{}
	for seed := range uint64(n) {
		r := runNamedClients(1+seed, "")
		if len(r.Broken) > 0 {
			t.Errorf("seed %d: %d findings, first: %q", 1+seed, len(r.Broken), r.Broken[:min(3, len(r.Broken))])
		}
		for what, times := range r.Fired {
			fired[what] += times
		}
	}
	if t.Logf("%d seeds: %v", n, fired); n >= 12 && (fired["conflict"] == 0 || fired["kill"] == 0) {
		t.Error("no batch was refused, or no node was killed")
	}
}

// track sends a request about the stream with a name, and returns all of its tracking.
func (s *site) track(t *testing.T, name string, update core.Tracking) (all core.Tracking) {
	t.Helper()
	h := s.anyHost()
	err := s.x.await(func(done func(error)) {
		r := core.TrackRequest{Stream: h.n.Streams[name].ID, Update: update, All: true}
		nodeStreams{n: h.n}.Track(r, func(t core.Tracking, err error) { all = t; done(err) })
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func TestStandbyHasTheTrackingOfItsPrimary(t *testing.T) {
	t.Parallel()
	runSiteStory(t, oneAndOne, func(x *sites, a, b *site) {
		// No batch carries the producer's ID, as after retention has deleted its last one.
		want := core.Tracking{Producers: []core.Tracked{{Name: "p", Value: 41}}, Offsets: []core.Tracked{{Name: "c", Value: 7}}}
		a.track(t, plainLog, want)
		if !x.eventually(5*core.Second, 200*core.Millisecond, func() bool {
			return reflect.DeepEqual(b.track(t, plainLog, core.Tracking{}), want)
		}) {
			t.Errorf("the standby has %v, want %v", b.track(t, plainLog, core.Tracking{}), want)
		}
		want.Offsets[0].Value = 3 // the last value wins, even right before a switch
		a.track(t, plainLog, want)
		if x.calm = true; !x.switchOver() { // a random fault could cancel the switch
			t.Fatalf("the switch was canceled: %s", b.state.SwitchError)
		}
		if got := b.track(t, plainLog, core.Tracking{}); !reflect.DeepEqual(got, want) {
			t.Errorf("the new primary has %v, want %v", got, want)
		}
	})
}

// A resend is confirmed without an append, so it must wait for the same zones as the original did.
func TestDuplicateIsNotConfirmedWithTooFewZones(t *testing.T) {
	t.Parallel()
	for _, policy := range []core.Policy{core.Majority(3), core.InSync(3, 2, core.FlushEach)} {
		runZoned(t, 1, "aab", 3, 5*core.Millisecond, func(z zonedRun) bool {
			w, api := z.w, nodeAPI{n: z.w.Nodes[1]}
			st := define(t, w, api.n, core.Definition{Name: "log", Policy: policy.WithMinZones(2), At: []core.NodeID{1, 2, 3}})
			ledEverywhere(w, "log")
			confirmed := func(id uint64) (ok bool) {
				p := dedup.NewPublisher(dedup.Config{Core: api, Append: api.append, Stream: st.ID, Reference: "p",
					Locked: func(do func()) { do() }, Done: func(_ []uint64, _ int, err error) { ok = err == nil }})
				p.Add(id, []core.Record{{Stamp: -1}}, 1)
				p.Flush()
				w.Run(5 * core.Second)
				p.Close()
				return ok
			}
			if !confirmed(1) {
				t.Errorf("%s: the first message was not confirmed", policy.Mode())
			}
			z.lose("b", true)
			if original, resent := confirmed(2), confirmed(2); original || resent {
				t.Errorf("%s: confirmed in one zone: the original %v, its resend %v", policy.Mode(), original, resent)
			}
			offsetErr := errors.New("no response")
			api.Streams().Track(core.TrackRequest{Stream: st.ID, Name: "p"}, func(_ core.Tracking, err error) { offsetErr = err })
			if w.Run(core.Second); offsetErr != nil {
				t.Errorf("%s: a consumer cannot query its offset: %v", policy.Mode(), offsetErr)
			}
			w.Repair()
			if z.startNodes(z.nodesIn("b")); !w.Until(core.Minute, func() bool { return confirmed(2) }) {
				t.Errorf("%s: the resend is not confirmed after the zone has returned", policy.Mode())
			}
			return true
		})
	}
}
