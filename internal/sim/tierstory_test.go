package sim

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/shard"
	"trine/internal/core/shard/request"
	"trine/internal/journal/vfs"
)

// tierStory is a cluster with a bucket and one tiered log, whose batches have one record each.
type tierStory struct {
	*testing.T
	w      *World
	bucket *bucket
	id     core.StreamID
	next   core.Offset
	stamps []core.Stamp // by offset

	padding []byte // of each key
}

const storyLog = "log"

var releaseAtOnce = core.Tiering{Upload: true, LocalMs: 1}

func startTierStory(t *testing.T, nodes int, p core.Policy, keep core.Keep, adjust ...func(*World)) *tierStory {
	w := NewWorld(1, nodes)
	w.tiny, w.light, w.opt.TailBytes = true, true, 4<<10
	w.EnableTiering()
	for _, f := range adjust {
		f(w)
	}
	startAll(t, w)
	s := &tierStory{T: t, w: w, bucket: w.tiering.bucket}
	s.id = define(t, w, w.Nodes[0], core.Definition{Name: storyLog, Policy: p, Keep: keep}).ID
	ledEverywhere(w, storyLog)
	return s
}

func storyValue(o core.Offset) []byte { return fmt.Appendf(nil, "%0400d", o) }

// tryWrite appends one record with a timestamp.
func (s *tierStory) tryWrite(stamp core.Stamp) error {
	var o outcome
	s.w.Nodes[0].Ask(&request.Append{Appends: []core.Append{{Stream: s.id, To: &o,
		Records: []core.Record{{Stamp: stamp, Key: fmt.Append(s.padding, s.next%7), Value: storyValue(s.next)}}}}})
	if !s.w.Until(20*core.Second, func() bool { return len(o.errs) > 0 }) {
		s.Fatalf("the write of offset %d is not answered", s.next)
	}
	if o.errs[0] == nil {
		s.next, s.stamps = s.next+1, append(s.stamps, stamp)
	}
	return o.errs[0]
}

func (s *tierStory) write(n int) {
	s.Helper()
	for range n {
		if err := s.tryWrite(stampAt(s.w.now)); err != nil {
			s.Fatalf("write offset %d: %v", s.next, err)
		}
	}
}

func (s *tierStory) leader() *Node { return s.w.leaderOf(&subject{name: storyLog}) }

func (s *tierStory) digest(n *Node) shard.Digest {
	if n != nil {
		for _, d := range n.sh.Digests() {
			if d.Stream == s.id {
				return d
			}
		}
	}
	return shard.Digest{}
}

func (s *tierStory) manifest() *core.Manifest { return s.digest(s.leader()).Manifest }

func (s *tierStory) await(what string, condition func() bool) {
	s.Helper()
	for range 1200 {
		if condition() {
			return
		}
		s.w.Run(100 * core.Millisecond)
	}
	s.Fatalf("waited in vain for %s; manifest: %.300s", what, fmt.Sprintf("%+v", s.manifest()))
}

// awaitReleased waits until all records are read from the bucket.
func (s *tierStory) awaitReleased() {
	s.Helper()
	s.await("the release", func() bool { m := s.manifest(); return m != nil && m.Local == s.next })
	s.w.Run(core.Second)
}

func (s *tierStory) ask(n *Node, r core.Read) (answers []core.ReadAnswer) {
	s.Helper()
	n.Ask(&request.Read{Args: &r, Done: func(as []core.ReadAnswer) { answers = as }})
	if !s.w.Until(20*core.Second, func() bool { return answers != nil }) {
		s.Fatal("a read is not answered")
	}
	return answers
}

func (s *tierStory) read(n *Node, from core.Offset) core.ReadAnswer {
	s.Helper()
	return s.ask(n, core.Read{Parts: []core.ReadPart{{Stream: s.id, From: from, BytesMax: 2 << 10}}, Copy: true})[0]
}

// offsetsFrom reads to the end, verifies the records, and returns their offsets.
func (s *tierStory) offsetsFrom(n *Node, from core.Offset) (offsets []core.Offset) {
	s.Helper()
	for from < s.next {
		a := s.read(n, from)
		if a.Err != nil || len(a.Batches) == 0 {
			s.Fatalf("node %d: read at %d of %d: %v", n.ID, from, s.next, a.Err)
		}
		for _, b := range a.Batches {
			_ = record.Each(b, 1<<20, func(o core.Offset, r *core.Record) bool {
				if offsets = append(offsets, o); !bytes.Equal(r.Value, storyValue(o)) {
					s.Fatalf("offset %d has the value %s", o, r.Value)
				}
				return true
			})
			h, _ := record.Parse(b)
			from = h.Next()
		}
	}
	return offsets
}

func (s *tierStory) requireAll(n *Node, from core.Offset) {
	s.Helper()
	if got := s.offsetsFrom(n, from); len(got) != int(s.next-from) {
		s.Fatalf("node %d: read %d records between %d and %d", n.ID, len(got), from, s.next)
	}
}

func (s *tierStory) find(n *Node, kind core.FindKind, stamp core.Stamp) (found core.Found, err error) {
	s.Helper()
	done := false
	n.Ask(&request.Find{Args: &core.Find{Stream: s.id, Kind: kind, Stamp: stamp},
		Done: func(f core.Found, e error) { found, err, done = f, e, true }})
	if !s.w.Until(20*core.Second, func() bool { return done }) {
		s.Fatal("a lookup is not answered")
	}
	return found, err
}

func (s *tierStory) start() core.Offset {
	found, _ := s.find(s.w.Nodes[0], core.FindStart, 0)
	return found.Offset
}

func (s *tierStory) trim(before core.Offset) {
	s.w.Nodes[0].Ask(&request.Trim{Args: &core.Trim{Stream: s.id, Before: before}, Done: func(core.Offset, error) {}})
	s.await("the trim", func() bool { return s.start() == before })
}

func (s *tierStory) tryAlter(keep core.Keep) (err error) {
	done := false
	s.w.Nodes[0].Ask(&request.Alter{Name: storyLog, Args: &core.Alteration{Keep: &keep},
		Done: func(_ *core.Stream, e error) { err, done = e, true }})
	s.await("the change", func() bool { return done })
	return err
}

func (s *tierStory) alter(keep core.Keep) {
	s.Helper()
	if err := s.tryAlter(keep); err != nil {
		s.Fatal(err)
	}
}

// dataKeys returns the keys of the data objects in the bucket.
func (s *tierStory) dataKeys() []string {
	return slices.DeleteFunc(s.bucket.keys(""), func(key string) bool { return !strings.HasSuffix(key, ".log") })
}

// replaceDisk restarts node 3 with an empty disk, and waits until its replica is in sync.
func (s *tierStory) replaceDisk() *Node {
	s.Helper()
	n := s.w.Nodes[2]
	n.Kill("test")
	s.w.Run(5 * core.Second)
	n.fs, n.disk = vfs.NewMemFS(), n.disk+1000
	if err := n.Start(); err != nil {
		s.Fatal(err)
	}
	s.write(5)
	s.await("the new replica", func() bool { return s.digest(n).Next == s.next && n.Streams[storyLog].InSyncCount() == 3 })
	return n
}

// slowCopying makes the copy of a few hundred records take seconds.
func slowCopying(w *World) { w.opt.Copying.TakeBytesMax = 10 << 10 }
