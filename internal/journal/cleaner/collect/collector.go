package collect

import (
	"maps"
	"math"
	"slices"

	"trine/internal/core"
	"trine/internal/journal/cleaner/rewrite"
	"trine/internal/journal/datadir"
	"trine/internal/journal/filecache"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
	"trine/internal/journal/kept"
	"trine/internal/journal/reader"
)

const (
	// QuietMs is how long no span may have left a file before the collector stops waiting for more.
	QuietMs = 10_000

	// worthwhileDivisor is the share of a file that must be garbage before the deadline makes any amount worthwhile.
	worthwhileDivisor = 8
	// scarceDivisor is the share of the free space that garbage may occupy while the collector waits.
	scarceDivisor = 8
)

// Config has the settings for New.
type Config struct {
	EraseMs    int64 // how long garbage may wait
	BlockBytes int64 // the unit in which the file system frees space
}

// Collector frees the garbage in kept files. Only the cleaner's goroutine uses it.
type Collector struct {
	dir      *datadir.Dir
	files    *filecache.Cache
	index    *index.Index
	reader   *reader.Reader
	rewriter *rewrite.Rewriter
	store    *kept.Store
	cfg      Config

	known       map[uint64]*file
	newest      uint64           // the highest generation in known so far
	dirty       map[uint64]*file // the known files that may have garbage
	due         []uint64         // the files that the current pass has yet to visit
	scheduledAt core.Stamp       // the time of that pass
	scarce      bool             // garbage occupies too much of the free space
	preserved   uint64           // see Resume
	sparse      []uint64         // the files whose spans should be rewritten
	relocation  relocation
	operations  int64
}

// file is what the collector knows about a kept file.
type file struct {
	examined  bool
	fresh     bool       // this process has just kept it, so its pages are cached
	sparse    bool       // its spans are about to be rewritten
	relocated bool       // that was attempted
	live      int64      // bytes, at the last examination
	garbage   int64      // bytes that were not erased at that time
	discarded int64      // estimate of the bytes that have become garbage since
	since     core.Stamp // when the oldest garbage appeared
	changedAt core.Stamp // when the newest did
}

// New returns a collector that rewrites spans through rewriter. Call Resume after recovery.
func New(dir *datadir.Dir, files *filecache.Cache, idx *index.Index, rd *reader.Reader, rewriter *rewrite.Rewriter,
	cfg Config) *Collector {
	return &Collector{dir: dir, files: files, index: idx, reader: rd, rewriter: rewriter, store: kept.NewStore(dir, files),
		cfg: cfg, known: map[uint64]*file{}, dirty: map[uint64]*file{}}
}

// Resume takes over the files that recovery has found. If streams may be missing from the index because of corruption,
// those files keep the sections of unknown streams for a manual repair.
func (c *Collector) Resume(incomplete bool) {
	c.addFiles(false, 0)
	if incomplete {
		c.preserved = c.newest
	}
}

func (c *Collector) addFiles(fresh bool, now core.Stamp) {
	for _, gen := range c.files.Kept(c.newest+1, math.MaxUint64) {
		f := &file{fresh: fresh, since: now, changedAt: now}
		c.known[gen], c.dirty[gen], c.newest = f, f, gen
	}
}

// Collect frees the garbage of the next file that is due, and reports whether it has found one.
func (c *Collector) Collect(now core.Stamp) (bool, error) {
	if len(c.due) == 0 || now != c.scheduledAt {
		c.schedule(now)
	}
	if len(c.due) == 0 {
		return false, nil
	}
	gen := c.due[0]
	c.due = c.due[1:]
	err := c.visit(gen, now)
	if format.IsTransient(err) { // it is still due
		return len(c.due) > 0, nil
	}
	return true, err
}

// Operations returns how many tables were read and how many holes were punched.
func (c *Collector) Operations() int64 { return c.operations }

// schedule lists the files that are due. Those that are probably garbage come first, because removing them is cheap.
func (c *Collector) schedule(now core.Stamp) {
	c.due, c.scheduledAt = nil, now
	c.addFiles(true, now)
	for _, span := range c.index.TakeDiscardedSpans() {
		gens := c.files.Kept(span.File, span.LastFile())
		for _, gen := range gens {
			f := c.known[gen]
			if c.dirty[gen] == nil {
				c.dirty[gen], f.since = f, now
			}
			f.discarded, f.changedAt = f.discarded+span.Bytes()/int64(len(gens))+1, now
		}
	}
	if len(c.dirty) == 0 {
		return
	}
	total := int64(0)
	for _, f := range c.dirty {
		total += f.garbage + f.discarded
	}
	c.scarce = total > c.dir.FreeAfter(c.dir.LowSpaceBytes())/scarceDivisor
	var others []uint64
	for _, gen := range slices.Sorted(maps.Keys(c.dirty)) {
		switch f := c.dirty[gen]; {
		case f.examined && f.discarded*2 > f.live:
			c.due = append(c.due, gen)
		case !f.examined || c.mustErase(f, now):
			others = append(others, gen)
		}
	}
	c.due = append(c.due, others...)
}

// mustErase reports whether to stop waiting for the rest of a file.
func (c *Collector) mustErase(f *file, now core.Stamp) bool {
	garbage := f.garbage + f.discarded
	worthwhile := garbage*worthwhileDivisor >= f.garbage+f.live
	return f.fresh || c.scarce && garbage > 0 || now < f.since || int64(now-f.since) >= c.cfg.EraseMs ||
		worthwhile && !f.sparse && now-f.changedAt >= QuietMs
}

// remove removes a file without live entries.
func (c *Collector) remove(gen uint64) {
	c.files.MarkObsolete(format.FileID{Kind: format.InKept, Number: gen})
	delete(c.known, gen)
	delete(c.dirty, gen)
}
