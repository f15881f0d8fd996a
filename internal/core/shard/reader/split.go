package reader

import (
	"math"
	"slices"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/shard/readmem"
)

// splitRead is a read of streams that belong to several shards. The shard that received it coordinates it.
type splitRead struct {
	core.Read
	done    func([]core.ReadAnswer)
	until   core.Time
	groups  []group
	results []core.ReadAnswer // nil once it has been answered
	open    int               // groups that have not finished this round
	stopped bool              // they have been asked to stop waiting
}

// group is the parts of a splitRead that belong to one shard.
type group struct {
	owner    *Reader
	parts    []core.ReadPart
	at       []int    // their positions in the whole read
	bytesMax int      // their share of its limit
	enough   int      // with so many bytes, that share may be what keeps the read from reaching its minimum
	size     int      // bytes that were available in the last round
	request  *request // nil once it has answered
	finished *request // of the last round; it has the reservation for its results
}

func (d *Reader) readAcrossShards(read *core.Read, done func([]core.ReadAnswer)) {
	x := &splitRead{Read: *read, done: done, until: d.Loop.Now.Mono + read.Wait, results: make([]core.ReadAnswer, len(read.Parts))}
	wanted, limit := 0, bytesLimit(read)
	for i, p := range read.Parts {
		owner, k := d.owner(p.Stream), 0
		for k < len(x.groups) && x.groups[k].owner != owner {
			k++
		}
		if k == len(x.groups) {
			x.groups = append(x.groups, group{owner: owner})
		}
		g := &x.groups[k]
		g.parts, g.at, g.bytesMax, wanted = append(g.parts, p), append(g.at, i), g.bytesMax+max(p.BytesMax, 1), wanted+max(p.BytesMax, 1)
	}
	// The groups must not load much more than is returned, but any one part can still be read in full.
	for i := range x.groups {
		g := &x.groups[i]
		unshared, share := min(g.bytesMax, limit), int(float64(limit)*float64(g.bytesMax)/float64(wanted))
		for _, p := range g.parts {
			share = max(share, p.BytesMax, 1)
		}
		if g.bytesMax, g.enough = min(share, limit), math.MaxInt; share < unshared {
			g.enough = share/2 + 1 // whole batches rarely fill it exactly
		}
	}
	if d.beginRound(x, read.BytesMin); x.waits(d.Loop.Now.Mono) {
		d.Loop.Timers.Add(x.until, func() { d.stopRound(x) })
	}
}

func (x *splitRead) waits(now core.Time) bool { return x.BytesMin > 0 && now < x.until }

// beginRound lets each group read. If the missing bytes arrive, at least one group receives its share of them.
func (d *Reader) beginRound(x *splitRead, missing int) {
	x.open, x.stopped = len(x.groups), !x.waits(d.Loop.Now.Mono)
	clear(x.results)
	requests := make([]request, len(x.groups))
	for i := range x.groups {
		g, q := &x.groups[i], &requests[i]
		*q = request{Read: x.Read, until: x.until, repairUntil: d.Loop.Now.Mono + repairWait, partial: true}
		q.Parts, q.BytesMax, q.BytesMin, q.Here = g.parts, g.bytesMax, min(g.size+(missing+len(x.groups)-1)/len(x.groups), g.enough), true
		q.memory = g.owner.ReadMemory.Open(readmem.Pool{Kind: readmem.Reads})
		g.request, q.done = q, func(results []core.ReadAnswer) { g.owner.Loop.Post(d.Loop, func() { d.join(x, g, results) }) }
	}
	for i, g := range x.groups {
		d.Loop.Post(g.owner.Loop, func() { g.owner.try(&requests[i]) })
	}
}

// stopRound makes the groups that are still open answer with what they have.
func (d *Reader) stopRound(x *splitRead) {
	if x.stopped {
		return
	}
	x.stopped = true
	for _, g := range slices.Clone(x.groups) { // the last answer may begin the next round
		if q := g.request; q != nil {
			d.Loop.Post(g.owner.Loop, func() {
				if q.until = 0; q.waiting || q.memory.Waiting() {
					g.owner.tryIfIdle(q)
				}
			})
		}
	}
}

// repeatAlone lets one group wait for memory. If several did, each could hold what another one waits for.
func (d *Reader) repeatAlone(x *splitRead, g *group) {
	q := &request{Read: g.finished.Read, done: g.finished.done, until: x.until, repairUntil: d.Loop.Now.Mono + repairWait,
		partial: true, alone: true, memory: g.owner.ReadMemory.Open(readmem.Pool{Kind: readmem.Reads})}
	q.BytesMin = 0
	x.open, x.stopped, g.request = 1, false, q
	d.Loop.Post(g.owner.Loop, func() { g.owner.try(q) })
}

// release ends the reservations of a round.
func (d *Reader) release(groups []group) {
	for i := range groups {
		groups[i].finished.memory.ReleaseAfterAnswers(d.Loop)
	}
}

// join takes a group's results. After the last group, it answers the read or begins another round.
func (d *Reader) join(x *splitRead, g *group, results []core.ReadAnswer) {
	for i, at := range g.at {
		x.results[at] = results[i]
	}
	g.finished = g.request
	if g.size, g.request, x.open = record.AvailableBytes(&g.request.Read, results), nil, x.open-1; x.open > 0 {
		d.stopRound(x)
		return
	}
	returned, final := d.measure(x.results)
	starved := slices.IndexFunc(x.groups, func(g group) bool { return g.finished.needed > 0 })
	if starved >= 0 && returned == 0 && !final && !g.finished.alone {
		d.release(x.groups)
		d.repeatAlone(x, &x.groups[starved])
		return
	}
	size := 0
	for i := range x.groups {
		size, final = size+x.groups[i].size, final || x.groups[i].size >= x.groups[i].enough
	}
	if !final && starved < 0 && size < x.BytesMin && x.waits(d.Loop.Now.Mono) {
		d.release(x.groups)
		d.beginRound(x, x.BytesMin-size)
		return
	}
	all, done, left := x.results, x.done, bytesLimit(&x.Read)
	defer d.release(x.groups)
	*x = splitRead{stopped: true} // its timer must not keep the batches in memory
	// Each group reads at least one batch, but the whole read may exceed its limit by only one.
	for i := range all {
		a := &all[i]
		if left <= 0 {
			a.Batches, a.Aborted = nil, nil
		}
		for k, b := range a.Batches {
			if k > 0 && len(b) > left {
				a.Batches = a.Batches[:k]
				break
			}
			left -= len(b)
		}
	}
	done(all)
}
