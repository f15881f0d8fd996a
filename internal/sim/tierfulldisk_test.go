package sim

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/shard/request"
)

// limitDisk sets a node's free space to what its files leave of a capacity.
func limitDisk(n *Node, capacity int64) {
	for _, name := range n.fs.Names() {
		if f, err := n.fs.Open(name); err == nil {
			size, _ := f.Size()
			capacity -= size
			f.Close()
		}
	}
	n.FillDisk(max(capacity, 0))
}

// smallDisks is a tierStory whose disks have a capacity. One follower is full long before the others.
type smallDisks struct {
	*tierStory
	smallest *Node
	capacity int64 // of its disk
}

func eachModeOnSmallDisks(t *testing.T, test func(s smallDisks)) {
	t.Parallel()
	for _, p := range []core.Policy{core.Majority(3), core.InSync(3, 2, core.FlushLazy)} {
		t.Run(p.Mode(), func(t *testing.T) {
			s := startTierStory(t, 3, p, core.Keep{Tier: releaseAtOnce}, func(w *World) {
				w.tiny, w.opt.TailBytes, w.tiering.options.ObjectBytes = false, 64<<10, 256<<10
				w.reserve = 1 << 20 // as on a real disk, it equals a file of the write-ahead log
			})
			s.padding = make([]byte, 16<<10)
			s.write(10)
			s.awaitReleased()
			test(smallDisks{s, s.w.Nodes[s.leader().ID%3], 8 << 20})
		})
	}
}

func (s smallDisks) clean() {
	for _, n := range s.w.Nodes {
		if n.tended(n.j.Clean(n.now().Wall, 0)); n == s.smallest {
			limitDisk(n, s.capacity)
		} else {
			limitDisk(n, 4*s.capacity)
		}
	}
}

// fill writes until a disk is full and writes are refused, or the limit is reached.
func (s smallDisks) fill(limit core.Offset, pause core.Time) (err error) {
	for err == nil && s.next < limit {
		err = s.tryWrite(stampAt(s.w.now))
		s.clean()
		s.w.Run(pause)
	}
	return err
}

func (s smallDisks) awaitRecovery() {
	s.Helper()
	s.bucket.hangsTill, s.bucket.latency = 0, core.Millisecond
	s.await("a write", func() bool { s.clean(); return s.tryWrite(stampAt(s.w.now)) == nil })
	for _, n := range s.w.Nodes {
		s.await("every replica", func() bool { s.clean(); return s.digest(n).Next == s.next && !n.j.NearlyFull() })
	}
}

func TestFullDisksRecoverWhenTheBucketReturns(t *testing.T) {
	eachModeOnSmallDisks(t, func(s smallDisks) {
		s.bucket.hangsTill = s.w.now + core.Hour
		if err := s.fill(600, 100*core.Millisecond); core.KindOf(err) != core.Full {
			s.Fatalf("after %d writes: %v", s.next, err)
		}
		s.awaitRecovery()
		s.requireAll(s.smallest, 0)
	})
}

func TestTransactionThatHasFilledTheDisksCanEnd(t *testing.T) {
	eachModeOnSmallDisks(t, func(s smallDisks) {
		write := func(data []byte) {
			var o outcome
			s.leader().Ask(&request.Append{Appends: []core.Append{{Stream: s.id, Batch: data, Here: true, To: &o,
				Txn: &core.TxnAppend{Begin: true, Marker: -1}}}})
			if s.await("a batch", func() bool { return len(o.errs) > 0 }); o.errs[0] != nil {
				s.Fatal(o.errs[0])
			}
			s.next++
		}
		open := batch(s.T, "open")
		record.SetProducer(open, 1, 0, 0, true)
		write(open)
		if err := s.fill(600, 300*core.Millisecond); core.KindOf(err) != core.Full {
			s.Fatalf("after %d writes: %v", s.next, err)
		}
		write(record.NewMarker(record.Abort, 1, 0, 0, 1))
		s.awaitRecovery()
	})
}
