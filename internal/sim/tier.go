package sim

import (
	"io"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// Events that runs with tiered storage count among their faults.
const (
	objectDeleted  = "object deleted"
	objectsIndexed = "objects indexed"
	historyTrimmed = "history trimmed"
	tieringToggled = "tiering turned off or on"
	tieredRemoved  = "tiered stream removed"
	historyRead    = "history read from the bucket"
)

// RunTiering plays one seed with tiered logs, under all faults of the nodes and of the bucket. Two logs have
// transactions and may lose nothing. The third either expires its records, or holds unclean elections.
func RunTiering(seed uint64, trace io.Writer, plant string) *Report {
	return runWith(3, seed, trace, plant, func(r *runner) {
		w := r.w
		w.tiny, w.light, w.opt.TailBytes = true, true, 2<<10
		w.EnableTiering()
		if w.tiering.options.ObjectBytes = 2 << 10; !r.begin() {
			return
		}
		t := &tierRun{runner: r, audit: &tierAudit{w: w, discarded: map[string]bool{}, late: map[string]bool{}}}
		w.onAppend, w.tiering.onPut = t.audit.appended, t.audit.stored
		w.tiering.onDelete, w.tiering.onManifest = t.audit.deleting, t.audit.observe
		if t.load() {
			w.After(w.between(100*core.Millisecond, core.Second), r.fault)
			t.tierFault()
			w.Run(faultTime)
			t.finish()
		}
	})
}

type tierRun struct {
	*runner
	audit        *tierAudit
	transactions *coordinator
	third        *tieredLog
}

func (t *tierRun) load() bool {
	w := t.w
	t.transactions = &coordinator{w: w, txns: map[string]*txn{}, found: t.fail}
	policies := []core.Policy{core.Majority(3), core.Mirror(3, core.FlushEach), core.InSync(3, 2, core.FlushEach)}
	first := w.rng.IntN(len(policies))
	for i := range policies {
		p := policies[(first+i)%len(policies)]
		l := &tieredLog{subject: t.subject("log-"+p.Mode(), p, false), batches: map[core.Offset]uint32{}}
		l.keep.Tier = []core.Tiering{{Upload: true, LocalMs: 100}, {Upload: true, LocalBytes: 5 << 10}}[w.rng.IntN(2)]
		switch l.changes = w.chance(30); {
		case i < 2:
			t.transactions.streams = append(t.transactions.streams, l.subject)
		case w.chance(35):
			l.policy, l.unclean, l.changes = core.InSync(3, 1, core.FlushLazy), true, false
			l.policy.Election, l.lossy, w.unsure[l.name] = core.ElectAny, func() bool { return true }, true
		default:
			l.expires = true
			l.keep.MsMax, l.keep.BytesMax = []int64{0, 3000}[w.rng.IntN(2)], []int64{0, 20 << 10}[w.rng.IntN(2)]
		}
		if t.third = l; !t.runner.load(l.subject) {
			return false
		}
		t.audit.logs = append(t.audit.logs, l)
		t.audit.replay(l, w.Nodes[w.rng.IntN(len(w.Nodes))])
	}
	for id := range int64(2) {
		t.transactions.produce(1+id, id%2 == 0)
	}
	t.audit.watch()
	return true
}

// tierFault adds a fault of the bucket or an operator's change, and schedules the next.
func (t *tierRun) tierFault() {
	if t.calm {
		return
	}
	w, b, l := t.w, t.w.tiering, t.third
	n := w.Nodes[w.rng.IntN(len(w.Nodes))]
	switch k := w.rng.IntN(10); {
	case k < 4:
		b.failing = []int{0, 0, 5, 30}[k]
	case k == 4:
		w.fired(bucketHangs)
		b.hangsTill = w.now + w.between(100*core.Millisecond, 2*core.Second)
	case k < 8 && l.expires:
		w.fired(historyTrimmed)
		n.Ask(&request.Trim{Args: &core.Trim{Stream: l.id, Before: core.Offset(w.rng.Int64N(1 + int64(l.newest.Next)))},
			Done: func(core.Offset, error) {}})
	case l.expires:
		w.fired(tieringToggled)
		keep := l.keep
		keep.Tier = []core.Tiering{{}, {Discard: true}, keep.Tier, keep.Tier}[w.rng.IntN(4)]
		n.Ask(&request.Alter{Name: l.name, Args: &core.Alteration{Keep: &keep}, Done: func(*core.Stream, error) {}})
	case l.unclean: // a follower falls behind, and then it is the only replica that runs
		if leader := w.leaderOf(l.subject); leader != nil && leader != n && t.hurt == 0 {
			t.strand(n)
		}
	}
	w.After(w.between(200*core.Millisecond, core.Second), t.tierFault)
}

// strand makes a node's replica of the third log lag, and then lead.
func (t *tierRun) strand(n *Node) {
	t.alone(func() {
		n.Pause()
		t.w.After(t.w.between(1500*core.Millisecond, 3*core.Second), func() {
			if leader := t.w.leaderOf(t.third.subject); leader != nil && !t.calm {
				t.killed(leader)
			}
			n.Resume()
		})
	})
}

// finish ends the faults, and checks all records and the bucket.
func (t *tierRun) finish() {
	w, a := t.w, t.audit
	t.heal()
	w.tiering.failing, w.tiering.hangsTill = 0, 0
	if !w.Until(20*core.Second, t.allMembers) {
		t.fail(Stuck, "the surviving nodes did not form a cluster")
		return
	}
	for _, l := range a.logs {
		l.stop = true
	}
	a.stop = true
	w.Run(3 * core.Second) // so that no earlier change overtakes the next one
	t.change(core.Change{Stream: t.third.name, Alter: &core.Alteration{Keep: &core.Keep{Tier: t.third.keep.Tier}}})
	t.transactions.finish()
	for _, l := range a.logs {
		if l.unclean {
			clear(l.batches)
		}
		for _, n := range w.Nodes {
			a.readAll(l, n)
			w.check(n)
		}
		if !l.expires {
			l.check()
		}
	}
	for _, n := range w.Nodes {
		w.Fired[historyRead] += int(n.tier.Status().Fetches.Requests)
	}
	t.sweep()
}

func (t *tierRun) change(ch core.Change) {
	result := error(errTimeout)
	for range 10 {
		t.w.Nodes[0].Ask(&request.Put{Changes: []core.Change{ch}, Done: func(_ core.Revision, err error) { result = err }})
		if t.w.Until(core.Second, func() bool { return result == nil || core.KindOf(result) == core.NotExist }) {
			return
		}
	}
	t.fail(Stuck, "%s cannot be changed: %v", ch.Stream, result)
}

// sweep restarts all nodes a day later, after which the bucket must contain exactly the listed objects.
func (t *tierRun) sweep() {
	w, a := t.w, t.audit
	if t.third.removed = w.chance(30); t.third.removed {
		w.fired(tieredRemoved)
		t.change(core.Change{Stream: t.third.name})
	}
	for _, n := range w.Nodes {
		n.Kill("a day later")
		n.clock.skipped = 25 * core.Hour
		t.start(n)
	}
	for tries := 0; a.unsettled() != ""; tries++ {
		if w.Run(core.Second); tries == 30 {
			t.fail(Stuck, "%s", a.unsettled())
			return
		}
	}
	for _, l := range a.logs {
		if d, led := a.leaderDigest(l); led {
			a.checkObjects(l, d.Manifest)
		}
	}
}
