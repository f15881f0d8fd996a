package sim

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/shard/request"
	"trine/internal/journal/vfs"
	"trine/internal/service/tier"
)

func TestReplacedDiskIsInSyncFirstAndCopiesItsLocalRetentionLater(t *testing.T) {
	t.Parallel()
	for _, p := range []core.Policy{core.Majority(3), core.InSync(3, 2, core.FlushLazy)} {
		t.Run(p.Mode(), func(t *testing.T) {
			s := startTierStory(t, 3, p, core.Keep{Tier: core.Tiering{Upload: true}}, slowCopying) // the disks keep everything
			s.write(300)
			s.w.Run(7 * core.Second)
			n := s.replaceDisk()
			if s.w.filled > 32<<10 || !n.Streams[storyLog].IsPartial(n.disk) {
				t.Errorf("%d bytes were copied, and the partial replicas are %v", s.w.filled, n.Streams[storyLog].Partial)
			}
			s.bucket.failing = 100
			s.requireAll(n, 0) // from the leader's disk
			s.await("the backfill", func() bool { s.write(1); return n.Streams[storyLog].Partial == nil })
			if start := s.digest(n).DiskStart; start != 0 {
				t.Errorf("the new replica begins at %d", start)
			}

			n.Kill("test")
			if err := n.Start(); err != nil {
				t.Fatal(err)
			}
			s.await("the restart", func() bool { return n.Member && n.Streams[storyLog].InSyncCount() == 3 })
			n.Ask(&request.Move{Name: storyLog, To: []core.NodeID{3, 1, 2}, Done: func(error) {}})
			s.await("the new replica to lead", func() bool { return s.leader() == n })
			s.write(30)
			s.requireAll(n, 0)
		})
	}
}

func TestBucketOutageDeletesNothingAndResetsNoReader(t *testing.T) {
	t.Parallel()
	s := startTierStory(t, 3, core.InSync(3, 2, core.FlushEach), core.Keep{Tier: releaseAtOnce})
	s.write(50)
	s.awaitReleased()
	released, n := s.next, s.leader()
	s.bucket.hangsTill = s.w.now + 90*core.Second
	s.write(100)
	if a := s.read(n, 0); core.KindOf(a.Err) != core.Unavailable || a.Start != 0 || len(a.Batches) > 0 {
		t.Errorf("read of history: %+v", a)
	}
	if _, err := s.find(n, core.FindStamp, 0); core.KindOf(err) != core.Unavailable {
		t.Errorf("lookup in history: %v", err)
	}
	if found, err := s.find(n, core.FindStamp, s.stamps[s.next-1]); err != nil || found.Offset < released {
		t.Errorf("lookup of a recent record: %+v, %v", found, err)
	}
	s.w.Run(55 * core.Second)
	for _, n := range s.w.Nodes {
		s.requireAll(n, released)
	}
	if st := n.tier.Status(); st.Error == "" || len(st.Problems) != 1 || st.UploadDelayMs < 60_000 || len(st.Damage) > 0 {
		t.Errorf("status during the outage: %+v", st)
	}
	s.awaitReleased()
	s.requireAll(n, 0)
	if st := n.tier.Status(); st.Error != "" || len(st.Problems) > 0 {
		t.Errorf("status after the outage: %+v", st)
	}
}

func TestPollingReadIsNotDelayedByItsRemoteParts(t *testing.T) {
	t.Parallel()
	s := startTierStory(t, 1, core.Single(core.FlushEach), core.Keep{Tier: releaseAtOnce})
	s.write(50)
	s.awaitReleased()
	n := s.w.Nodes[0]
	other := define(t, s.w, n, core.Definition{Name: "other", Policy: core.Single(core.FlushEach)})
	poll := func(from core.Offset) ([]core.ReadAnswer, core.Time) {
		began := s.w.now
		return s.ask(n, core.Read{Parts: []core.ReadPart{{Stream: s.id, BytesMax: 1 << 10}, {Stream: other.ID, From: from, BytesMax: 1 << 10}},
			Polling: true, BytesMin: 1, Wait: 3 * core.Second}), s.w.now - began
	}
	s.bucket.hangsTill = s.w.now + 30*core.Second
	s.w.After(100*core.Millisecond, func() {
		n.Ask(&request.Append{Appends: []core.Append{{Stream: other.ID, Records: []core.Record{{Stamp: -1}}}}})
	})
	if as, took := poll(0); as[0].Err != nil || len(as[1].Batches) != 1 || took > 150*core.Millisecond {
		t.Errorf("after %v: %+v", took, as)
	}
	poll(1)
	if as, took := poll(1); core.KindOf(as[0].Err) != core.Unavailable || as[1].Err != nil || took < 3*core.Second {
		t.Errorf("after %v: %+v", took, as)
	}
	s.w.Run(30 * core.Second)
	if as, took := poll(1); len(as[0].Batches) == 0 || took > 150*core.Millisecond {
		t.Errorf("after %v: %+v", took, as)
	}
}

func TestReplayReadsAheadAndSharesDownloads(t *testing.T) {
	t.Parallel()
	s := startTierStory(t, 1, core.Single(core.FlushEach), core.Keep{Tier: releaseAtOnce}, func(w *World) {
		w.tiering.options.ObjectBytes, w.tiering.options.CacheBytes, w.tiering.options.UploadInterval = 32<<10, 1<<20, 5*time.Second
	})
	s.write(400)
	s.awaitReleased()
	const blocks = 200
	n := s.w.Nodes[0]
	s.bucket.latency, s.bucket.gets = 50*core.Millisecond, 0
	began := s.w.now
	for range 5 {
		n.Ask(&request.Read{Args: &core.Read{Parts: []core.ReadPart{{Stream: s.id, BytesMax: 1}}}, Done: func([]core.ReadAnswer) {}})
	}
	s.requireAll(n, 0)
	if rounds := int((s.w.now - began) / s.bucket.latency); rounds > blocks/5 || s.bucket.gets > blocks+15 {
		t.Errorf("%d blocks took %d round trips and %d requests", blocks, rounds, s.bucket.gets)
	}
}

func TestLookupsByTimestampIncludeHistory(t *testing.T) {
	t.Parallel()
	s := startTierStory(t, 3, core.Majority(3), core.Keep{Tier: core.Tiering{Upload: true, LocalBytes: 8 << 10}})
	for i := range 200 {
		stamp := stampAt(0) + core.Stamp(10*i+s.w.rng.IntN(60))
		if i == 21 || i == 90 {
			stamp = stampAt(0) + core.Stamp(5000-i)
		}
		if err := s.tryWrite(stamp); err != nil {
			t.Fatal(err)
		}
	}
	s.await("indexes", func() bool { m := s.manifest(); return m != nil && m.Local > 150 && m.Objects[1].Listed > 0 })
	for _, start := range []core.Offset{0, 21, 22, 91} {
		s.trim(start)
		stamps := s.stamps[start:]
		for stamp := stampAt(0); stamp < stampAt(0)+5200; stamp += 130 {
			want := core.Offset(slices.IndexFunc(stamps, func(x core.Stamp) bool { return x >= stamp }))
			if want >= 0 {
				want += start
			}
			if found, err := s.find(s.w.Nodes[stamp%3], core.FindStamp, stamp); err != nil || found.Offset != want {
				t.Fatalf("start %d, timestamp %d: found %+v, %v; want offset %d", start, stamp, found, err, want)
			}
		}
		want := start + core.Offset(slices.Index(stamps, slices.Max(stamps)))
		if found, err := s.find(s.w.Nodes[1], core.FindLastest, 0); err != nil || found.Offset != want {
			t.Errorf("start %d: the highest timestamp is at %+v, %v; want offset %d", start, found, err, want)
		}
	}
}

func TestRetentionCoversBothTiers(t *testing.T) {
	t.Parallel()
	const batchBytes = 470 // at least
	s := startTierStory(t, 3, core.InSync(3, 2, core.FlushLazy), core.Keep{BytesMax: 100 * batchBytes, MsMax: 3_600_000, Tier: releaseAtOnce})
	s.write(300)
	s.awaitReleased()
	if kept := s.next - s.start(); kept < 95 || kept > 112 {
		t.Errorf("%d records are kept, want about 100", kept)
	}
	s.await("the deletion", func() bool { _, data := s.bucket.listed(s.manifest()); return len(s.dataKeys()) == len(data) })
	for _, n := range s.w.Nodes {
		s.await("free space", func() bool { return n.j.Bytes(s.id) < 10*batchBytes })
	}

	// Records with old timestamps do not take the newer ones before them along, although only they are on disk.
	start := s.start()
	s.alter(core.Keep{MsMax: 3_600_000, Tier: core.Tiering{}})
	for range 50 {
		if err := s.tryWrite(1000); err != nil {
			t.Fatal(err)
		}
	}
	s.w.Run(20 * core.Second)
	s.requireAll(s.w.Nodes[1], start)

	s.alter(core.Keep{MsMax: 1000})
	s.await("the expiry", func() bool { return s.start() > s.next-50 && s.manifest() == nil && len(s.dataKeys()) == 0 })
}

func TestOnlyDiscardDeletesHistory(t *testing.T) {
	t.Parallel()
	s := startTierStory(t, 3, core.Majority(3), core.Keep{Tier: releaseAtOnce})
	s.write(60)
	s.awaitReleased()
	s.alter(core.Keep{})
	s.write(30)
	s.w.Run(20 * core.Second)
	if s.requireAll(s.w.Nodes[2], 0); s.manifest().End != 60 {
		t.Errorf("records were uploaded with tiering off: %+v", s.manifest())
	}
	s.alter(core.Keep{Tier: core.Tiering{Discard: true}})
	s.await("the deletion", func() bool { return s.manifest() == nil })
	if keys := s.bucket.keys(""); len(keys) != 1 || s.start() != 60 {
		t.Errorf("the stream begins at %d, and the bucket has %q", s.start(), keys)
	}
	s.alter(core.Keep{Tier: releaseAtOnce})
	s.awaitReleased()
	s.requireAll(s.w.Nodes[1], 60)
}

func TestLostObjectIsUploadedAgainOrReported(t *testing.T) {
	t.Parallel()
	s := startTierStory(t, 1, core.Single(core.FlushEach), core.Keep{Tier: core.Tiering{Upload: true}})
	s.write(40)
	s.await("the upload", func() bool { m := s.manifest(); return m != nil && m.End == s.next })
	s.w.Run(2 * core.Second)
	n, key := s.w.Nodes[0], s.dataKeys()[1]
	original := s.bucket.objects[key]
	delete(s.bucket.objects, key)
	s.alter(core.Keep{Tier: releaseAtOnce})
	if s.awaitReleased(); !bytes.Equal(s.bucket.objects[key], original) {
		t.Fatal("the records were released although their object is missing")
	}

	_, data := s.bucket.listed(s.manifest())
	flipped := slices.Clone(original)
	flipped[3] ^= 1 // in the base offset, which the batch's own checksum omits
	for name, content := range map[string][]byte{"missing": nil, "corrupt": flipped} {
		s.bucket.objects[key] = content
		if a := s.read(n, data[1].Base); core.KindOf(a.Err) != core.Unavailable || len(a.Batches) > 0 {
			t.Errorf("read of a %s object: %+v", name, a)
		}
		s.w.Run(5 * core.Second)
		if d := n.tier.Status().Damage; len(d) != 1 || d[0].Key != key || d[0].First != data[1].Base || !strings.Contains(d[0].Reason, name) {
			t.Errorf("damage of a %s object: %+v", name, d)
		}
		s.bucket.objects[key] = original
		s.await("the end of the damage", func() bool { return len(n.tier.Status().Damage) == 0 })
		s.requireAll(n, 0)
		s.w.Run(2 * core.Minute) // the cache forgets it
	}

	// A sweep finds the damage without a reader, and a trim ends it.
	delete(s.bucket.objects, key)
	n.Kill("test")
	if err := n.Start(); err != nil {
		t.Fatal(err)
	}
	s.await("the sweep", func() bool { return len(n.tier.Status().Damage) == 1 })
	s.trim(data[1].Next)
	s.await("the end of the damage", func() bool { return len(n.tier.Status().Damage) == 0 })
}

func TestNothingIsWrittenToABucketWithoutTheMarker(t *testing.T) {
	t.Parallel()
	s := startTierStory(t, 1, core.Single(core.FlushEach), core.Keep{Tier: releaseAtOnce})
	s.write(20)
	s.awaitReleased()
	n, right := s.w.Nodes[0], s.bucket.objects
	s.bucket.objects = map[string][]byte{}
	s.await("the error", func() bool { return strings.Contains(n.tier.Status().Error, "marker") })
	if s.read(n, 0); len(n.tier.Status().Damage) > 0 {
		t.Error("intact objects are reported as damaged")
	}
	s.write(40)
	if s.w.Run(10 * core.Second); len(s.bucket.objects) > 0 {
		t.Errorf("the wrong bucket has %q", s.bucket.keys(""))
	}
	s.bucket.objects = right
	s.awaitReleased()
	s.requireAll(n, 0)
}

func TestSweepSparesObjectsThatItHasNotWritten(t *testing.T) {
	t.Parallel()
	s := startTierStory(t, 1, core.Single(core.FlushEach), core.Keep{Tier: releaseAtOnce})
	s.write(20)
	s.awaitReleased()
	directory := s.manifest().Directory
	cluster, _, _ := strings.Cut(directory, "/")
	foreign := []string{cluster + "/notes/x", directory + "/notes.log", tier.Key("other/1/2", &core.TierObject{Next: 1})}
	for _, key := range foreign {
		s.bucket.objects[key] = []byte{1}
	}
	s.w.Nodes[0].Ask(&request.Remove{Name: storyLog, Done: func(error) {}})
	s.await("the deletion", func() bool { return len(s.bucket.objects) == len(foreign)+1 })
	for _, key := range foreign {
		if s.bucket.objects[key] == nil {
			t.Errorf("%s was deleted", key)
		}
	}
}

func TestOpenTransactionStopsUploadsAndIsReported(t *testing.T) {
	t.Parallel()
	s := startTierStory(t, 1, core.Single(core.FlushEach), core.Keep{Tier: releaseAtOnce})
	n := s.w.Nodes[0]
	s.write(20)
	open := batch(t, string(storyValue(s.next)))
	record.SetProducer(open, 1, 0, 0, true)
	n.Ask(&request.Append{Appends: []core.Append{{Stream: s.id, Batch: open, Here: true, Txn: &core.TxnAppend{Begin: true, Marker: -1}}}})
	s.next++
	s.write(30)
	s.await("the report", func() bool { return len(n.tier.Status().Problems) == 1 })
	if p := n.tier.Status().Problems[0]; p.OpenTransaction == nil || *p.OpenTransaction != 20 || s.manifest().End != 20 {
		t.Errorf("problem %+v, manifest %+v", p, s.manifest())
	}
}

func TestFormerlyCompactedLogIsReadAcrossItsGaps(t *testing.T) {
	t.Parallel()
	s := startTierStory(t, 1, core.Single(core.FlushLazy), core.Keep{Compact: true, SegmentBytes: 2 << 10})
	n := s.w.Nodes[0]
	s.write(200)
	s.await("the compaction", func() bool { return len(s.offsetsFrom(n, 0)) < 50 })
	if err := s.tryAlter(core.Keep{Compact: true, Tier: releaseAtOnce}); core.KindOf(err) != core.Invalid {
		t.Errorf("compaction with tiering: %v", err)
	}
	s.alter(core.Keep{})
	s.write(20)
	want := s.offsetsFrom(n, 0)
	s.alter(core.Keep{Tier: releaseAtOnce})
	s.awaitReleased()
	for from := range s.next {
		i, _ := slices.BinarySearch(want, from)
		if from%10 == 0 && !slices.Equal(s.offsetsFrom(n, from), want[i:]) {
			t.Fatalf("read from %d: %v, want %v", from, s.offsetsFrom(n, from), want[i:])
		}
	}
}

func TestUncleanElectionTakesBackUploads(t *testing.T) {
	t.Parallel()
	p := core.InSync(2, 1, core.FlushEach)
	p.Election = core.ElectAny
	s := startTierStory(t, 3, p, core.Keep{Tier: releaseAtOnce})
	s.w.unsure[storyLog] = true
	s.w.Nodes[0].Ask(&request.Move{Name: storyLog, To: []core.NodeID{2, 3}, Done: func(error) {}})
	first, second := s.w.Nodes[1], s.w.Nodes[2]
	s.await("the move", func() bool { v := first.Streams[storyLog]; return v.Leader == 2 && len(v.Members) == 2 && v.To == nil })
	s.write(30)
	s.awaitReleased()
	second.Kill("test")
	s.write(100)
	s.awaitReleased()
	s.w.Run(7 * core.Second) // its disk releases records that are about to be lost
	if err := second.Start(); err != nil {
		t.Fatal(err)
	}
	first.Kill("test")
	s.await("the election", func() bool { return s.leader() == second })
	s.alter(core.Keep{Tier: core.Tiering{Upload: true}})
	s.bucket.hangsTill = s.w.now + 40*core.Second
	s.next = 30
	s.write(60)
	if err := first.Start(); err != nil {
		t.Fatal(err)
	}
	s.await("the former leader", func() bool { return s.digest(first).Sum == s.digest(second).Sum })
	s.requireAll(first, 30)
	s.write(60)
	s.await("the upload", func() bool { return s.manifest().HasObjects() && s.manifest().End == s.next })
	s.leader().Kill("test") // the next leader sweeps at once, instead of a day later
	s.await("the sweep", func() bool {
		_, data := s.bucket.listed(s.manifest())
		return s.manifest().HasObjects() && s.manifest().End == s.next && len(data) == len(s.dataKeys())
	})
	s.requireAll(s.leader(), 0)
}

func TestDiscardDeletesNoRecordThatADiskHas(t *testing.T) {
	t.Parallel()
	s := startTierStory(t, 3, core.InSync(3, 2, core.FlushEach), core.Keep{Tier: core.Tiering{Upload: true, LocalBytes: 100 << 10}},
		slowCopying)
	s.write(300)
	s.w.Run(7 * core.Second)
	s.replaceDisk()
	released := s.manifest().Local
	s.alter(core.Keep{Tier: core.Tiering{Discard: true}})
	s.await("the report", func() bool { return len(s.leader().tier.Status().Problems) == 1 })
	if p := s.leader().tier.Status().Problems[0]; !strings.Contains(p.Error, "node 3") || s.start() != released || released == 0 {
		t.Errorf("the stream begins at %d instead of %d: %+v", s.start(), released, p)
	}
	s.requireAll(s.w.Nodes[2], released)

	s.await("the deletion", func() bool { return s.manifest() == nil && len(s.dataKeys()) == 0 })
	for _, n := range s.w.Nodes {
		s.requireAll(n, released)
	}
}

func TestOldCopyOfAClusterDeletesNothingUntilItIsConfirmed(t *testing.T) {
	t.Parallel()
	s := startTierStory(t, 1, core.Single(core.FlushEach), core.Keep{Tier: releaseAtOnce})
	n := s.w.Nodes[0]
	restart := func(disk *vfs.MemFS) (before *vfs.MemFS) {
		n.Kill("test")
		if before = n.fs.Clone(); disk != nil {
			n.fs = disk
		}
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
		s.await("the leader", func() bool { return n.Member && s.leader() != nil })
		return before
	}
	s.write(20)
	s.awaitReleased()
	old := restart(nil)
	s.write(40)
	s.awaitReleased()
	s.w.Run(5 * core.Second)
	keys := s.dataKeys()

	n.clock.skipped, s.next = 48*core.Hour, 20
	restart(old)
	s.write(60)
	s.w.Run(30 * core.Second)
	problem := n.tier.Status().Error
	if s.requireAll(n, 0); !slices.Equal(s.dataKeys(), keys) || !strings.Contains(problem, "old copy") {
		t.Fatalf("the bucket has changed, or the status is wrong: %q", problem)
	}
	words := strings.Fields(problem)
	s.bucket.objects[strings.TrimPrefix(words[2], "s3://simulated/")] = []byte(words[len(words)-4] + "\n")
	s.awaitReleased()
	s.requireAll(n, 0)
}

func TestFollowerKeepsItsOlderRecordsUnderAPartialLeader(t *testing.T) {
	t.Parallel()
	s := startTierStory(t, 3, core.InSync(3, 1, core.FlushEach), core.Keep{Tier: core.Tiering{Upload: true}},
		func(w *World) { w.opt.Copying.TakeBytesMax = 2 << 10 })
	s.write(300)
	s.w.Run(7 * core.Second)
	partial, follower := s.replaceDisk(), s.w.Nodes[1]
	follower.Kill("test")
	s.write(60)
	s.w.Run(7 * core.Second)
	s.w.Nodes[0].Kill("test")
	if err := follower.Start(); err != nil {
		t.Fatal(err)
	}
	s.await("the follower", func() bool { return s.digest(follower).Next == s.next })
	if own, leaders := s.digest(follower).DiskStart, s.digest(partial).DiskStart; own != 0 || leaders == 0 {
		t.Fatalf("the follower begins at %d, and its leader at %d", own, leaders)
	}
	s.await("the complete replica to lead", func() bool { return s.leader() == follower })
	s.bucket.failing = 100
	s.requireAll(follower, 0)
}
