package sim

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"trine/internal/core"
)

// archivingBucket refuses to deliver one object.
type archivingBucket struct {
	*bucket
	key string
}

func (b *archivingBucket) Get(ctx context.Context, key string, position, size int64) ([]byte, error) {
	if key == b.key {
		return nil, errors.New("InvalidObjectState")
	}
	return b.bucket.Get(ctx, key, position, size)
}

// withoutSweeps delays the sweeps, which would otherwise find damage at once.
func withoutSweeps(w *World) { w.tiering.options.DeleteDelay = time.Hour }

func (s *tierStory) restartAll() {
	for _, n := range s.w.Nodes {
		n.Kill("test")
	}
	startAll(s.T, s.w)
}

// reporting returns the number of running nodes that report an object as damaged or unreadable.
func (s *tierStory) reporting(key string) (nodes int) {
	for _, n := range s.w.Nodes {
		if !n.up {
			continue
		}
		status := n.tier.Status()
		if all := append(status.Damage, status.Unreadable...); len(all) == 1 && all[0].Key == key {
			nodes++
		}
	}
	return nodes
}

func TestRefusedObjectIsReportedUntilItCanBeRead(t *testing.T) {
	t.Parallel()
	archive := &archivingBucket{}
	s := startTierStory(t, 1, core.Single(core.FlushEach), core.Keep{Tier: releaseAtOnce}, withoutSweeps, func(w *World) {
		archive.bucket, w.tiering.options.Store = w.tiering.bucket, archive
	})
	s.write(30)
	s.awaitReleased()
	n, key := s.w.Nodes[0], s.dataKeys()[0]
	archive.key = key
	if s.read(n, 0); s.reporting(key) > 0 {
		t.Error("a single failure is reported")
	}
	s.w.Run(core.Second)
	if st := n.tier.Status(); len(st.Unreadable) != 1 || st.Unreadable[0].Reason != "InvalidObjectState" || len(st.Damage) > 0 || st.Error != "" {
		t.Fatalf("status: %+v", st)
	}
	s.restartAll()
	s.await("the report after a restart", func() bool { return s.reporting(key) == 1 })
	archive.key = ""
	s.await("the end of the report", func() bool { return s.reporting(key) == 0 })
}

func TestEndlessDownloadIsReported(t *testing.T) {
	t.Parallel()
	s := startTierStory(t, 1, core.Single(core.FlushEach), core.Keep{Tier: releaseAtOnce}, withoutSweeps)
	s.write(30)
	s.awaitReleased()
	key := s.dataKeys()[0]
	s.bucket.latency = core.Minute
	s.read(s.w.Nodes[0], 0)
	s.bucket.latency = core.Millisecond
	if s.w.Run(15 * core.Second); s.reporting(key) != 1 {
		t.Errorf("status: %+v", s.w.Nodes[0].tier.Status())
	}
	s.await("the end of the report", func() bool { return s.reporting(key) == 0 })
}

func TestKnownDamageSurvivesRestartsAndFailovers(t *testing.T) {
	t.Parallel()
	s := startTierStory(t, 3, core.Majority(3), core.Keep{Tier: releaseAtOnce}, withoutSweeps)
	s.write(30)
	s.awaitReleased()
	finder, key := s.leader(), s.dataKeys()[0]
	s.bucket.objects[key][3] ^= 1 // only a reader finds this
	s.read(finder, 0)
	s.w.Run(core.Second)
	finder.Kill("test")
	if s.w.Run(10 * core.Second); s.reporting(key) != 2 {
		t.Errorf("%d nodes report the damage after a failover", s.reporting(key))
	}
	s.restartAll()
	if s.w.Run(10 * core.Second); s.reporting(key) != 3 {
		t.Errorf("%d nodes report the damage after a restart", s.reporting(key))
	}
	s.bucket.objects[key][3] ^= 1
	s.await("the end of the damage", func() bool { _, stored := finder.Docs["cluster/tier-damage"]; return s.reporting(key) == 0 && !stored })
}

func TestLostBucketIsFilledFromTheDisksOrReported(t *testing.T) {
	t.Parallel()
	s := startTierStory(t, 1, core.Single(core.FlushEach), core.Keep{Tier: releaseAtOnce}, withoutSweeps, func(w *World) {
		w.tiering.options.ObjectBytes, w.tiering.options.IndexObjects = 1, 1000
	})
	s.write(5)
	s.awaitReleased()
	gone := s.dataKeys()
	s.alter(core.Keep{Tier: core.Tiering{Upload: true}})
	s.write(110) // more objects than a node remembers as damaged
	s.await("the uploads", func() bool { return s.manifest().End == s.next })
	n, before := s.w.Nodes[0], s.bucket.objects
	s.bucket.objects = map[string][]byte{}
	s.await("the error", func() bool { return strings.Contains(n.tier.Status().Error, "marker") })
	words := strings.Fields(n.tier.Status().Error)
	s.bucket.objects[strings.TrimPrefix(words[2], "s3://simulated/")] = []byte(words[len(words)-4])
	s.await("the check", func() bool {
		return len(n.tier.Status().Damage) == len(gone) && len(s.bucket.objects) == len(before)-len(gone)
	})
	for _, key := range s.dataKeys() {
		if !bytes.Equal(s.bucket.objects[key], before[key]) {
			t.Errorf("%s has changed", key)
		}
	}
}

func TestUploadsResumeBeforeDiscardedObjectsAreDeleted(t *testing.T) {
	t.Parallel()
	for name, off := range map[string]core.Keep{"discarded": {Tier: core.Tiering{Discard: true}}, "expired": {MsMax: 1}} {
		t.Run(name, func(t *testing.T) {
			keep := core.Keep{Tier: core.Tiering{Upload: true, LocalBytes: 8 << 10}}
			s := startTierStory(t, 3, core.Majority(3), keep, func(w *World) { w.tiering.options.DeleteDelay = 20 * time.Second })
			s.write(60)
			s.await("the uploads", func() bool { m := s.manifest(); return m != nil && m.End == s.next })
			s.alter(off)
			s.await("the discard", func() bool { return s.manifest().Discarded })
			old := maps.Clone(s.bucket.objects)
			isOld := func(key string) bool { return old[key] != nil }
			s.alter(keep)
			s.write(30)
			if s.w.Run(3 * core.Second); s.manifest().Discarded || s.manifest().End != s.next || !slices.ContainsFunc(s.dataKeys(), isOld) {
				t.Fatalf("manifest %+v, objects %q", s.manifest(), s.dataKeys())
			}
			s.await("the deletion", func() bool { return !slices.ContainsFunc(s.dataKeys(), isOld) })
			s.requireAll(s.w.Nodes[1], s.start())
		})
	}
}

func TestCorruptBatchOfTheOnlyReplicaIsReadFromTheBucket(t *testing.T) {
	t.Parallel()
	s := startTierStory(t, 1, core.Single(core.FlushEach), core.Keep{Tier: core.Tiering{Upload: true}})
	s.write(100)
	s.w.Run(10 * core.Second)
	n, corrupted := s.w.Nodes[0], false
	for _, name := range n.fs.Names() {
		f, err := n.fs.Open(name)
		if err != nil {
			t.Fatal(err)
		}
		size, _ := f.Size()
		content := make([]byte, size)
		if _, err := f.ReadAt(content, 0); err == nil && bytes.Contains(content, storyValue(20)) {
			_, err = f.WriteAt([]byte("x"), int64(bytes.Index(content, storyValue(20))))
			corrupted = err == nil
		}
		f.Close()
	}
	before := n.tier.Status().Fetches.Requests
	if s.requireAll(n, 0); !corrupted || n.tier.Status().Fetches.Requests == before || n.j.Damage(s.id) != "" {
		t.Errorf("corrupted: %v, status %+v, damage %q", corrupted, n.tier.Status(), n.j.Damage(s.id))
	}
}
