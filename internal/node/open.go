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

// clean is the cleaner's goroutine; Close waits for its end. It tells the loop, too,
// whether there is room.
func (n *Node) clean() {
	defer n.diskWait.Done()
	n.diskWait.Go(n.flushOverdue)
	run, cleanAt := uptime.Now(), uptime.Now().Add(cleanEvery)
	for cramped := false; ; {
		if c := n.disk.NearlyFull(); c != cramped {
			cramped = c
			event := "disk space is no longer low"
			if c {
				event = "disk space is low"
			}
			n.log.Warn(event, "dir", n.cfg.Dir, "cramped", c)
			n.loops.put(shard.Event{Kind: shard.Room, Gone: c})
		}
		select {
		case <-n.stop:
			return
		case <-ticks.Next():
		}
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
