package node

import (
	"errors"
	"fmt"
	"time"

	"trine/internal/core"
	"trine/internal/core/shard"
	"trine/internal/journal"
	"trine/internal/journal/vfs"
	mem "trine/internal/util/memory"
	"trine/internal/util/ticks"
	"trine/internal/util/uptime"
)

// cleanEvery is how often the cleaner looks, and cleanBytes its budget
// on an idle node; see journal.Journal.Clean.
const (
	cleanEvery = time.Second
	cleanBytes = 8 << 20

	flushesAtOnce = 32 // of segments, when the node stops
)

func (n *Node) openJournal() (disk, *core.DiskReport, error) {
	opt := n.cfg.Journal
	opt.Began = func(id core.StreamID, o core.Offset) {
		n.loops.put(shard.Event{Kind: shard.Began, ID: uint64(id), Start: o})
	}
	opt.Aged = func(id core.StreamID, o core.Offset) {
		n.loops.put(shard.Event{Kind: shard.Aged, ID: uint64(id), Start: o})
	}
	opt.Now = n.now
	opt.Damaged = func(id core.StreamID, err error) {
		n.loops.put(shard.Event{Kind: shard.Harmed, ID: uint64(id), Err: &core.Error{Op: "read",
			Name: fmt.Sprintf("stream %d", id), Kind: core.Unavailable, Err: err}})
	}
	opt.Undecodable = func(id core.StreamID, at core.Offset, cause error) {
		n.log.Error("stored record batch cannot be decoded; compaction is suspended", "stream", id, "offset", at, "err", cause)
	}
	opt.Failed, opt.FlushesAtOnce, opt.LogGrowBytes = n.fail, flushesAtOnce, journal.LogGrowBytesMax
	if opt.NewDiskID == nil {
		opt.NewDiskID = func() core.DiskID { return core.DiskID(drawID()) }
	}
	opt.CountMemory = func(bytes int) { n.cfg.Account.Add(mem.Storage, bytes) }
	opt.Spill = func(data [][]byte) error {
		err := vfs.Spill(n.cfg.Dir, data)
		if err != nil {
			n.log.Warn("failed to move recovered entries to a temporary file; keeping them in memory", "err", err)
		}
		return err
	}
	opt.DrawRun, opt.ConfirmRules, opt.Writeback = drawID, true, true
	j, report, err := journal.Open(n.cfg.FS, n.cfg.Dir, opt)
	if err != nil {
		return nil, nil, err
	}
	again, err := n.resumeRecovery(j, report)
	if again || err != nil {
		err = errors.Join(err, j.Close())
	}
	if again && err == nil {
		j, report, err = journal.Open(n.cfg.FS, n.cfg.Dir, opt)
	}
	if err != nil {
		return nil, nil, err
	}
	return j, report, nil
}

// clean is the cleaner's goroutine; Close waits for its end. One call of Clean can take minutes, so the work that must not
// wait for it has goroutines of its own.
func (n *Node) clean() {
	defer n.diskWait.Done()
	n.diskWait.Go(n.flushOverdue)
	n.diskWait.Go(n.enforceOverdue)
	n.diskWait.Go(n.watchSpace)
	run, cleanAt := uptime.Now(), uptime.Now().Add(cleanEvery)
	for n.awaitTick() {
		if uptime.Now().Before(cleanAt) {
			continue
		}
		cleanAt = uptime.Now().Add(cleanEvery - ticks.Period/2) // the nearest tick
		if n.tendRuns(); uptime.Since(run) > runEvery {
			run = uptime.Now()
			n.beginRun()
		}
		if err := n.disk.Clean(n.now().Wall, cleanBytes); err != nil && !n.stopped() {
			n.log.Error("failed to clean up the data directory", "err", err)
		}
	}
}

// enforceOverdue applies the retention limits while the cleaner is busy, until the node stops.
func (n *Node) enforceOverdue() {
	for n.awaitTick() {
		if n.disk.EnforceOverdue(n.now().Wall) != nil {
			return // the journal has reported its failure, which stops the node
		}
	}
}

// watchSpace tells the event loops when disk space becomes low or sufficient, until the node stops.
func (n *Node) watchSpace() {
	for wasLow := false; ; {
		if low := n.disk.NearlyFull(); low != wasLow {
			wasLow = low
			event := "disk space is no longer low"
			if low {
				event = "disk space is low"
			}
			n.log.Warn(event, "dir", n.cfg.Dir, "cramped", low)
			n.loops.put(shard.Event{Kind: shard.Room, Gone: low})
		}
		if !n.awaitTick() {
			return
		}
	}
}

// awaitTick waits for the next tick. It returns false if the node stops first.
func (n *Node) awaitTick() bool {
	select {
	case <-n.stop:
		return false
	case <-ticks.Next():
		return true
	}
}
