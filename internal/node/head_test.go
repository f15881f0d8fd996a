package node

import (
	"context"
	"fmt"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/core/shard"
	"trine/internal/journal"
	"trine/internal/journal/vfs"
)

// TestTheOnlyCopyKeepsItsMessagesWithoutItsCheckpoint starts a node whose disk lost what its
// streams remembered, and finds every record and every message that was not settled.
func TestTheOnlyCopyKeepsItsMessagesWithoutItsCheckpoint(t *testing.T) {
	fs := vfs.NewMemFS()
	start := func(open func(*core.DiskReport)) *Node {
		cfg := Config{Node: 1, Dir: "d", FS: fs, Listen: "127.0.0.1:0", Options: shard.Options{TailBytes: 2000}}
		cfg.openDisk = func() (disk, *core.DiskReport, error) {
			j, r, err := journal.Open(fs, "d", journal.Options{NewDiskID: func() core.DiskID { return 7 }})
			if err == nil {
				open(r)
			}
			return j, r, err
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		n, err := Start(ctx, cfg)
		if err != nil {
			t.Fatal(err)
		}
		for !n.view.registered(n.self) && ctx.Err() == nil { // metadata updates are refused until then
			time.Sleep(time.Millisecond)
		}
		return n
	}
	n := start(func(*core.DiskReport) {})
	streams := map[string]core.Definition{
		"t/topic":  {Policy: core.Single(core.FlushLazy)},
		"t/queue":  {Policy: core.Single(core.FlushEach), Queue: &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1}},
		"t/quorum": {Policy: core.Majority(3), Queue: &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1}},
	}
	for name, d := range streams {
		d.Name = name
		defined := make(chan *core.Stream, 1)
		n.Streams().Define(d, func(s *core.Stream, err error) {
			if err != nil {
				t.Error(err)
			}
			defined <- s
		})
		s := <-defined
		for range 60 {
			a := make(appended, 1)
			n.Log().Append([]core.Append{{Stream: s.ID, Ack: core.AckCommit, To: a,
				Records: []core.Record{{Stamp: -1, Value: make([]byte, 100)}}}})
			if err := <-a; err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	lost := 0
	n = start(func(r *core.DiskReport) {
		for i := range r.Streams {
			if s := &r.Streams[i]; s.Stream != core.CatalogStream && s.Checkpoint != nil {
				c := s.Checkpoint
				s.Checkpoint = &core.Checkpoint{Index: c.Index, Epoch: c.Epoch, Gen: c.Gen, Next: c.Next, Start: c.Start}
				s.Headless, s.Damage = true, "its checkpoint cannot be read"
				lost++
			}
		}
	})
	defer n.Close()
	if lost != len(streams) {
		t.Fatalf("%d streams had a checkpoint", lost)
	}
	for name, d := range streams {
		got := ""
		for until := time.Now().Add(time.Minute); got != "60" && time.Now().Before(until); time.Sleep(10 * time.Millisecond) {
			found := make(chan string, 1)
			s := n.Streams().Lookup(name)
			switch {
			case s == nil:
				continue
			case d.Queue != nil:
				n.Queue().Inspect(s.ID, func(i core.QueueInfo, err error) { found <- fmt.Sprint(i.Ready) })
			default:
				n.Log().Find(core.Find{Stream: s.ID, Kind: core.FindEnd}, func(f core.Found, err error) { found <- fmt.Sprint(f.Offset) })
			}
			got = <-found
		}
		if got != "60" {
			t.Errorf("%s has %s of 60", name, got)
		}
	}
}
