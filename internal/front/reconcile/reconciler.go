package reconcile

import (
	"bytes"
	"cmp"
	"log/slog"
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/front"
)

const (
	comparisonsPerStep = 1024
	changesPerStep     = 256

	tickInterval  = core.Second
	retryTicksMax = 16

	// correctionsMax is how often a stream is corrected without a pause.
	correctionsMax = 3
)

// Options connect a Reconciler to its front end. The functions are called on the event loop.
type Options struct {
	// Target returns the target of a stream, or the zero value if the configuration does not apply to it.
	Target func(*core.Stream) Target
	// ExtraCost, if set, estimates the cost of a stream's target as a number of additional ordinary comparisons. A step
	// compares fewer streams if they are expensive.
	ExtraCost func(*core.Stream) int
	// Sources returns the keys of the documents that a stream's target is derived from. A correction is refused if one
	// of them has changed before it is committed.
	Sources func(*core.Stream) []string
	// Serves reports whether a node runs the front end.
	Serves func(*core.NodeInfo) bool
	// Visit, if set, is called for each stream after ReviewAll, on the node that makes the corrections.
	Visit func(*core.Stream)
	// After calls do after a delay, on any goroutine. The default uses the system's clock.
	After func(delay core.Time, do func())
	Log   *slog.Logger
}

// Reconciler corrects the streams of one front end. Call its methods only from the callbacks that run while no other
// does, such as those of Watch.
type Reconciler struct {
	core front.Core
	opts Options

	byID  map[core.StreamID]*entry
	all   []*entry
	large bool // all has once had as many entries as a step compares

	// The sources of work, in the order of their priority.
	pending   []*entry
	unscanned int  // the current scan has yet to compare all[:unscanned]
	rescan    bool // another scan follows
	retrying  []*entry

	failed                 []*entry // become retrying after retryTicks
	retryTicks, retryDelay int
	batchSize              int
	extraCost              int  // of the comparisons since the last step began
	busy                   bool // a Sync or Put is in progress, and a step will follow
	ticking, warned        bool
}

type entry struct {
	stream      *core.Stream // nil once it is deleted
	index       int          // in all
	corrections int          // since the last scan or retry

	pending, failed bool // it is in pending; in failed or retrying
	modeRefused     bool // the next correction leaves out the replication
}

// New returns a Reconciler that knows no streams.
func New(c front.Core, o Options) *Reconciler {
	if o.After == nil {
		o.After = func(delay core.Time, do func()) { time.AfterFunc(time.Duration(delay), do) }
	}
	return &Reconciler{core: c, opts: o, byID: map[core.StreamID]*entry{}, batchSize: changesPerStep}
}

// StreamChanged takes the result of Streams.Watch, after the front end has processed it.
func (r *Reconciler) StreamChanged(s *core.Stream, deleted bool) {
	e := r.byID[s.ID]
	switch {
	case deleted && e != nil:
		last := pop(&r.all) // a scan runs backward, so this move cannot hide an entry from it
		if last != e {
			r.all[e.index], last.index = last, e.index
		}
		delete(r.byID, s.ID)
		e.stream, r.unscanned = nil, min(r.unscanned, len(r.all))
	case deleted:
	case e == nil:
		e = &entry{stream: s, index: len(r.all)}
		r.byID[s.ID], r.all = e, append(r.all, e)
		if len(r.all) == comparisonsPerStep && !r.large {
			r.large = true
			r.ReviewAll() // a starting node reports all its streams in one step, which must not compare them all
		}
		r.Review(s)
	default:
		old := e.stream
		e.stream = s
		if !sameSettings(old, s) || e.failed && s.Leader != 0 && s.Leader != old.Leader || InInterimMode(s) {
			r.Review(s)
		}
	}
}

func sameSettings(a, b *core.Stream) bool {
	return a.Policy == b.Policy && a.Keep == b.Keep && a.Queue == b.Queue && a.Role == b.Role && a.Changing == b.Changing &&
		a.Name == b.Name && bytes.Equal(a.Labels, b.Labels)
}

// Review compares one stream, which may be nil. Call it when its target may have changed.
func (r *Reconciler) Review(s *core.Stream) {
	if s == nil || r.rescan && r.unscanned == 0 { // a scan is about to begin
		return
	}
	e := r.byID[s.ID]
	if e == nil || e.pending {
		return
	}
	needsStep := r.extraCost >= comparisonsPerStep || r.compare(e) != nil
	if needsStep {
		r.enqueue(e)
		r.wake()
	}
}

// ReviewAll compares all streams. Call it when the targets of many may have changed.
func (r *Reconciler) ReviewAll() {
	if len(r.all) > 0 {
		r.rescan = true
		r.wake()
	}
}

// compare returns the correction that a stream needs, or nil.
func (r *Reconciler) compare(e *entry) *core.Alteration {
	if e.stream == nil || e.stream.Role != core.RoleOwn { // a link maintains the settings of its copies
		return nil
	}
	if r.opts.ExtraCost != nil {
		r.extraCost += r.opts.ExtraCost(e.stream)
	}
	target := r.opts.Target(e.stream)
	if e.modeRefused {
		target.Mode, e.modeRefused = "", false
	}
	if a := target.defaultFlush(e.stream); a != nil {
		return a
	}
	target.useInterimMode(r.core.Cluster(), e.stream, r.core.Cluster().Nodes)
	return target.alteration(r.core.Cluster(), e.stream)
}

func (r *Reconciler) enqueue(e *entry) {
	if !e.pending {
		e.pending, r.pending = true, append(r.pending, e)
	}
}

func (r *Reconciler) postpone(e *entry) {
	if len(r.failed) == 0 {
		r.retryDelay = min(max(1, 2*r.retryDelay), retryTicksMax)
		r.retryTicks = r.retryDelay
	}
	if !e.failed {
		e.failed, r.failed = true, append(r.failed, e)
	}
}

// wake schedules the next step, which runs with all committed metadata. Without work, it schedules only retries.
func (r *Reconciler) wake() {
	switch {
	case r.busy:
	case len(r.pending)+r.unscanned+len(r.retrying) > 0 || r.rescan:
		r.busy = true
		r.core.Cluster().Sync(func(err error) {
			if core.KindOf(err) == core.Shut {
				return
			}
			r.busy = false
			if err != nil {
				r.wakeLater()
				return
			}
			r.step()
		})
	case len(r.failed) > 0:
		r.wakeLater()
	default:
		r.retryDelay, r.warned, r.batchSize = 0, false, changesPerStep
	}
}

func (r *Reconciler) wakeLater() {
	if r.ticking {
		return
	}
	r.ticking = true
	r.opts.After(tickInterval, func() { r.core.Cluster().Sync(r.tick) }) // Sync leads back to the event loop
}

func (r *Reconciler) tick(err error) {
	if core.KindOf(err) == core.Shut {
		return
	}
	r.ticking = false
	r.retryTicks--
	if r.retryTicks <= 0 {
		r.retrying, r.failed, r.warned = append(r.retrying, r.failed...), nil, false
	}
	r.wake()
}

// responsible reports whether this node makes the corrections.
func (r *Reconciler) responsible() bool {
	self := r.core.Self().Node
	return !slices.ContainsFunc(r.core.Cluster().Nodes(), func(n core.NodeInfo) bool {
		return n.Node < self && n.Alive && !n.Leaving && !n.Witness && r.opts.Serves(&n)
	})
}

// step compares a limited number of streams, and proposes their corrections.
func (r *Reconciler) step() {
	var batch []*entry
	var changes []core.Change
	responsible := r.responsible()
	r.extraCost = 0
	for n := 0; n+r.extraCost < comparisonsPerStep && len(batch) < r.batchSize; n++ {
		e := r.next(responsible)
		if e == nil {
			break
		}
		a := r.compare(e)
		switch {
		case a == nil || slices.Contains(batch, e):
		case !responsible:
			r.enqueue(e)
			r.wakeLater()
			return
		case e.corrections >= correctionsMax: // something keeps undoing them
			r.postpone(e)
		default:
			batch = append(batch, e)
			changes = append(changes, core.Change{Stream: e.stream.Name, IfID: e.stream.ID, Alter: a, NoWait: true})
		}
	}
	if len(batch) == 0 {
		r.wake()
		return
	}
	r.propose(batch, changes)
}

// next returns the next entry to compare, or nil.
func (r *Reconciler) next(responsible bool) (e *entry) {
	if r.unscanned == 0 && r.rescan {
		r.unscanned, r.rescan = len(r.all), false
	}
	switch {
	case len(r.pending) > 0:
		e = pop(&r.pending)
		e.pending = false
	case r.unscanned > 0:
		r.unscanned--
		e = r.all[r.unscanned]
		e.corrections = 0
		if responsible && r.opts.Visit != nil && e.stream.Role == core.RoleOwn {
			r.opts.Visit(e.stream)
		}
	case len(r.retrying) > 0:
		e = pop(&r.retrying)
		e.failed, e.corrections = false, 0
	}
	return e
}

func pop(list *[]*entry) *entry {
	last := len(*list) - 1
	e := (*list)[last]
	*list = slices.Delete(*list, last, last+1)
	return e
}

// propose commits one change for each entry of batch.
func (r *Reconciler) propose(batch []*entry, changes []core.Change) {
	before := make([]*core.Stream, len(batch))
	for i, e := range batch {
		before[i] = e.stream
	}
	r.busy = true
	r.core.Cluster().Put(append(changes, r.conditions(before)...), func(_ core.Revision, err error) {
		switch core.KindOf(err) {
		case core.Shut:
			return
		case core.OK:
			r.batchSize = min(2*r.batchSize, changesPerStep)
			for i, e := range batch {
				e.corrections++
				r.enqueue(e) // its target may have changed meanwhile
				r.logUpgrade(before[i], changes[i].Alter)
			}
		default:
			r.handleFailure(batch, &changes[0], err)
		}
		r.busy = false
		r.wake()
	})
}

// conditions returns the changes that make a Put fail unless the sources of the streams' targets are unchanged.
func (r *Reconciler) conditions(streams []*core.Stream) (checks []core.Change) {
	cluster := r.core.Cluster()
	var keys []string
	for _, s := range streams {
		keys = append(keys, r.opts.Sources(s)...)
	}
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		d, _ := cluster.Get(key)
		checks = append(checks, core.Change{Key: key, Check: true, Expect: cmp.Or(d.Revision, core.NoRevision)})
	}
	return checks
}

// handleFailure halves a failed batch until the cause is isolated, so that one stream cannot block the others.
func (r *Reconciler) handleFailure(batch []*entry, first *core.Change, err error) {
	if len(batch) > 1 {
		r.batchSize = len(batch) / 2
		for _, e := range batch {
			r.enqueue(e)
		}
		return
	}
	e, a := batch[0], first.Alter
	r.postpone(e)
	if a.Policy != nil && (a.Queue != nil || a.Keep != nil) {
		e.modeRefused = true
		r.enqueue(e)
	}
	if k := core.KindOf(err); !r.warned && k != core.NotExist && k != core.Conflict && k != core.NotWritable {
		r.warned = true
		r.opts.Log.Warn("failed to apply configured settings; retrying", "stream", first.Stream, "err", err)
	}
}

// logUpgrade reports what the first correction of a stream from an earlier release has changed, or has left different.
func (r *Reconciler) logUpgrade(s *core.Stream, a *core.Alteration) {
	if recordOf(r.core.Cluster(), s).origin != earlierRelease {
		return
	}
	if a.Policy != nil || a.Queue != nil || a.Keep != nil {
		r.opts.Log.Info("applied settings that were configured but not in effect", "stream", s.Name,
			"replication", a.Policy != nil, "queue_settings", a.Queue != nil, "retention", a.Keep != nil)
	}
	t := r.opts.Target(s)
	replication := a.Labels != nil && a.Policy == nil && t.Mode != "" && t.Policy != s.Policy
	retention := t.Inherited && Lengthen(*t.Keep, s.Keep) != *t.Keep
	if replication || retention {
		r.opts.Log.Info("kept settings that differ from the configuration", "stream", s.Name,
			"replication", replication, "retention", retention)
	}
}
