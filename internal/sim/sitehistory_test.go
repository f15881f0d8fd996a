package sim

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/shard/request"
	"trine/internal/journal/vfs"
	"trine/internal/standby"
)

// restoreStory has two linked clusters without the usual load, whose checks assume that a cluster never goes back.
type restoreStory struct {
	*sites
	t         *testing.T
	a, b      *site
	confirmed []string
}

func newRestoreStory(t *testing.T, seed uint64) *restoreStory {
	x := newSites(seed, "", siteTrace())
	x.calm = true
	r := &restoreStory{sites: x, t: t, a: x.both[0], b: x.both[1]}
	if !r.a.begin() || !r.b.begin() {
		t.Fatal("no cluster formed")
	}
	for i, phase := range []standby.Phase{standby.Primary, standby.Joining} {
		h := x.both[i].anyHost()
		x.both[i].mustPut(t, standby.Init(phase, siteRules{h}, h.n.now().Wall)...)
	}
	return r
}

func (r *restoreStory) require(what string, condition func() bool) {
	r.t.Helper()
	if !r.eventually(30*core.Second, 200*core.Millisecond, condition) {
		r.t.Fatalf("timed out waiting for %s:\n%+v\n%+v", what, r.a.status(), r.b.status())
	}
}

// synced returns a node whose catalog is current.
func (r *restoreStory) synced(s *site) (h *host) {
	r.require("a quorum", func() bool {
		h = s.anyHost()
		return h != nil && r.await(h.sync) == nil
	})
	return h
}

// send appends records to a stream, which it creates if necessary. The names of queues end in "queue".
func (r *restoreStory) send(s *site, name string, count int) {
	name = logPrefix + name
	if r.synced(s).n.Streams[name] == nil {
		d := &core.Definition{Name: name, Policy: core.InSync(min(len(s.hosts), 3), 1, core.FlushEach)}
		if strings.HasSuffix(name, "queue") {
			d.Queue = &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1}
		}
		s.mustPut(r.t, core.Change{Define: d})
	}
	for range count {
		r.require("a confirmation", func() bool {
			h, value := r.synced(s), fmt.Sprint(name, " ", r.load.next())
			err := r.await(func(done func(error)) {
				h.ask(&request.Append{Appends: []core.Append{{Stream: h.n.Streams[name].ID, WaitMax: 2 * core.Second,
					Records: []core.Record{{Stamp: -1, Value: []byte(value)}},
					To:      appendFunc(func(_ core.Appended, err error) { done(err) })}}})
			})
			if err == nil {
				r.confirmed = append(r.confirmed, value)
			}
			return err == nil
		})
	}
}

// read returns the values in a stream from an offset on.
func (r *restoreStory) read(h *host, id core.StreamID, from core.Offset) (values []string) {
	r.require("a read", func() (atEnd bool) {
		r.await(func(done func(error)) {
			read := core.Read{Parts: []core.ReadPart{{Stream: id, From: from, BytesMax: 1 << 20}}}
			h.ask(&request.Read{Args: &read, Done: func(answers []core.ReadAnswer) {
				for _, b := range answers[0].Batches {
					header, _ := record.Parse(b)
					from = header.Next()
					record.Each(b, 1<<20, func(_ core.Offset, r *core.Record) bool {
						values = append(values, string(r.Value))
						return true
					})
				}
				atEnd = answers[0].Err == nil && from >= answers[0].Committed
				done(nil)
			}})
		})
		return atEnd
	})
	return values
}

// contents returns the records of a site's copied streams, and its documents.
func (r *restoreStory) contents(s *site) (all []string) {
	h := r.synced(s)
	for _, stream := range withPrefix(h.n.Streams, logPrefix) {
		all = append(all, r.read(h, stream.ID, 0)...)
	}
	return append(all, slices.Sorted(maps.Keys(h.documents()))...)
}

// lost returns the records and documents that a site lists as lost, and the names that it lists as deleted.
func (r *restoreStory) lost(s *site) (lost, deleted []string) {
	h := r.synced(s)
	losses, changes := standby.Losses(siteEnv{host: h}.Documents)
	for _, l := range losses {
		lost = append(lost, r.read(h, l.Stream, l.From)...)
	}
	for _, list := range changes {
		for _, c := range list.Changes {
			if c.Deleted {
				deleted = append(deleted, c.Key)
			} else if !c.Stream {
				lost = append(lost, c.Key)
			}
		}
	}
	return lost, deleted
}

func (r *restoreStory) putDocument(s *site, name string) {
	r.synced(s).s.mustPut(r.t, core.Change{Key: exchangePrefix + name, Value: []byte("{}")})
	r.confirmed = append(r.confirmed, exchangePrefix+name)
}

func (r *restoreStory) awaitCopy() {
	r.t.Helper()
	began := r.now
	r.require("a complete copy", func() bool {
		_, follower := r.roles()
		if follower == nil || !follower.state.Ready {
			return false
		}
		status := follower.status()
		return status.Error == nil && len(status.Behind) == 0 && status.CopiedAt > stampAt(began+core.Second)
	})
}

// snapshotDisks copies the disks of all nodes. A cold snapshot is taken during a restart.
func (r *restoreStory) snapshotDisks(s *site, cold bool) (disks []*vfs.MemFS) {
	for _, n := range s.w.Nodes {
		disks = append(disks, n.fs.Clone())
	}
	if cold {
		r.startFrom(s, disks)
	}
	return disks
}

func (r *restoreStory) startFrom(s *site, disks []*vfs.MemFS) {
	for i, n := range s.w.Nodes {
		n.end("restored", func() *vfs.MemFS { return disks[i].Clone().Crashed(1, 100) })
	}
	s.state = standby.State{}
	for _, n := range s.w.Nodes {
		s.start(n)
	}
	r.synced(s)
}

// fork restores the primary from a snapshot while the link is cut. Both histories then use the same offsets, epochs,
// stream IDs and revisions for different things.
func (r *restoreStory) fork(cold bool) (newest []*vfs.MemFS) {
	for _, name := range []string{"idle", "reused", "short", "backlog-queue"} {
		r.send(r.a, name, 5)
	}
	r.putDocument(r.a, "old")
	r.awaitCopy()
	disks := r.snapshotDisks(r.a, cold)
	r.send(r.a, "recreated", 3)
	r.send(r.a, "only-copy", 3)
	for _, name := range []string{"reused", "short", "backlog-queue"} {
		r.send(r.a, name, 4)
	}
	r.putDocument(r.a, "user")
	r.awaitCopy()
	newest = r.snapshotDisks(r.a, false)

	r.wan.cut(forever)
	r.startFrom(r.a, disks)
	r.send(r.a, "recreated", 5)
	r.send(r.a, "reused", 7)
	r.send(r.a, "backlog-queue", 4)
	for i := range 20 { // more revisions than the lost history had
		r.putDocument(r.a, fmt.Sprint("new", i))
	}
	return newest
}

func (r *restoreStory) awaitForked() {
	r.t.Helper()
	r.require("both clusters to report the fork", func() bool { return r.a.status().Forked && r.b.status().Forked })
}

func (r *restoreStory) rejoin(s *site) {
	r.t.Helper()
	r.require("the rejoin", func() bool { return s.command((*standby.Worker).Rejoin) == nil })
	r.awaitCopy()
}

// checkOutcome verifies that the clusters are equal, and that the standby lists exactly what the primary lacks.
func (r *restoreStory) checkOutcome() {
	r.t.Helper()
	primary, follower := r.roles()
	kept := r.contents(primary)
	if copied := r.contents(follower); !slices.Equal(copied, kept) {
		r.t.Errorf("the standby has %q, and the primary has %q", copied, kept)
	}
	missing := slices.DeleteFunc(slices.Clone(r.confirmed), func(v string) bool { return slices.Contains(kept, v) })
	lost, deleted := r.lost(follower)
	slices.Sort(missing)
	if slices.Sort(lost); !slices.Equal(lost, missing) || len(deleted) > 0 {
		r.t.Errorf("listed %q as lost and %q as deleted; the primary lacks %q", lost, deleted, missing)
	}
	r.require("a switch", r.switchOver)
	r.send(follower, "reused", 1)
	r.awaitCopy()
}

func TestStandbyKeepsWhatARestoredPrimaryHasLost(t *testing.T) {
	t.Parallel()
	promote := func(r *restoreStory) {
		r.b.takeOver()
		r.wan.cut(0)
		r.require("the fence", func() bool { return r.a.state.Phase == standby.Fenced })
		r.rejoin(r.a)
	}
	stop := func(r *restoreStory) {
		before := r.contents(r.b)
		r.wan.cut(0)
		r.awaitForked()
		r.Run(8 * core.Second)
		if after := r.contents(r.b); !slices.Equal(after, before) {
			r.t.Fatalf("the standby had %q, and now has %q", before, after)
		}
		if err := r.b.command(func(w *standby.Worker, done func(error)) { w.Switch(core.Second, done) }); err == nil {
			r.t.Fatal("a switch was accepted")
		}
	}
	for name, story := range map[string]func(*restoreStory){
		"rejoin":                  func(r *restoreStory) { stop(r); r.rejoin(r.b) },
		"promote":                 func(r *restoreStory) { stop(r); promote(r) },
		"promote without contact": promote,
		"rejoin after a restart": func(r *restoreStory) {
			r.snapshotDisks(r.b, true)
			stop(r)
			r.rejoin(r.b)
		},
	} {
		for seed := range uint64(seeds(t, 4)) {
			t.Run(fmt.Sprint(name, "/", seed), func(t *testing.T) {
				r := newRestoreStory(t, seed)
				r.fork(seed%4 != 2)
				story(r)
				r.checkOutcome()
			})
		}
	}
}

// No mark is written for records alone, so their loss has to show in the epochs.
func TestStandbyKeepsRecordsThatARestoredPrimaryHasLost(t *testing.T) {
	t.Parallel()
	for _, sizes := range []uint64{oneAndOne, threeAndOne} {
		r := newRestoreStory(t, sizes)
		r.send(r.a, "reused", 3)
		r.awaitCopy()
		disks := r.snapshotDisks(r.a, false)
		r.send(r.a, "reused", 3)
		r.awaitCopy()
		r.wan.cut(forever)
		r.startFrom(r.a, disks)
		r.send(r.a, "reused", 5)
		r.wan.cut(0)
		r.require("the divergence", r.b.diverged)
		r.Run(2 * core.Second)
		err := r.b.command(func(w *standby.Worker, done func(error)) { w.Switch(core.Second, done) })
		if err == nil || !strings.Contains(err.Error(), "trine link promote --force") {
			t.Fatalf("a switch gives %v, want a refusal that names both remedies", err)
		}
		r.rejoin(r.b)
		r.checkOutcome()
	}
}

// An election under Raft changes neither a definition nor the process that answers polls.
func TestEpochThatARestoredPrimaryRepeatsIsDetected(t *testing.T) {
	t.Parallel()
	r := newRestoreStory(t, threeAndOne)
	r.awaitCopy()
	first := r.a.workerHost().n.ID%3 + 1
	r.a.mustPut(t, core.Change{Define: &core.Definition{Name: logPrefix + "reused", Policy: core.Majority(3),
		At: []core.NodeID{first, first%3 + 1, (first+1)%3 + 1}}})
	r.send(r.a, "reused", 3)
	r.awaitCopy()
	disks := r.snapshotDisks(r.a, false)
	leader := r.a.w.Nodes[r.synced(r.a).n.Streams[logPrefix+"reused"].Leader-1]
	leader.Pause()
	r.send(r.a, "reused", 3)
	r.awaitCopy()
	leader.Resume()

	r.wan.cut(forever)
	r.startFrom(r.a, disks)
	r.send(r.a, "reused", 5)
	r.wan.cut(0)
	r.awaitForked()
	r.rejoin(r.b)
	r.checkOutcome()
}

func TestCopyingResumesWhenThePrimaryGetsItsDisksBack(t *testing.T) {
	t.Parallel()
	r := newRestoreStory(t, oneAndOne)
	newest := r.fork(true)
	r.wan.cut(0)
	r.awaitForked()
	r.startFrom(r.a, newest)
	r.send(r.a, "reused", 2)
	r.awaitCopy()
	if status := r.a.status(); status.Error != nil || !slices.Equal(r.contents(r.b), r.contents(r.a)) {
		t.Errorf("the clusters differ, or the primary reports %v", status.Error)
	}
}

func TestRejoinListsADeletionThatThePrimaryHasLost(t *testing.T) {
	t.Parallel()
	r := newRestoreStory(t, oneAndOne)
	r.putDocument(r.a, "revoked")
	r.awaitCopy()
	disks := r.snapshotDisks(r.a, false)
	r.a.mustPut(t, core.Change{Key: exchangePrefix + "revoked"})
	r.awaitCopy()
	r.startFrom(r.a, disks)
	r.putDocument(r.a, "new")
	r.awaitForked()
	r.rejoin(r.b)
	if _, deleted := r.lost(r.b); !slices.Equal(deleted, []string{exchangePrefix + "revoked"}) {
		t.Errorf("listed %q as deleted", deleted)
	}
}

func TestRestoredStandbyCatchesUpAndSwitches(t *testing.T) {
	t.Parallel()
	r := newRestoreStory(t, oneAndOne)
	r.send(r.a, "reused", 3)
	r.send(r.a, "deleted", 3)
	r.awaitCopy()
	disks, takenAt := r.snapshotDisks(r.b, false), stampAt(r.now)
	r.a.mustPut(t, core.Change{Stream: logPrefix + "deleted"})
	r.send(r.a, "reused", 3)
	r.awaitCopy()
	for _, paused := range []bool{true, false, true, false, true} { // each uses up a sequence number
		r.require("the pause", func() bool {
			return r.b.command(func(w *standby.Worker, done func(error)) { w.SetPaused(paused, done) }) == nil
		})
	}
	r.require("the primary to see the pause", func() bool { return r.a.status().Peer.Sequence == r.b.state.Sequence })

	r.wan.stalled = []string{logPrefix + "reused"}
	r.startFrom(r.b, disks)
	r.require("the primary to see the backlog", func() bool { return r.a.status().Backlog == 3 && !r.a.status().Peer.Paused })
	if copiedAt := r.a.status().CopiedAt; copiedAt > takenAt {
		t.Errorf("the primary claims a copy as of %d, but the standby is from %d", copiedAt, takenAt)
	}
	r.wan.stalled = nil
	r.awaitCopy()
	if r.a.status().Peer.Paused || !slices.Equal(r.contents(r.b), r.contents(r.a)) || !r.switchOver() {
		t.Errorf("the link is paused, the clusters differ, or the switch failed:\n%+v\n%+v", r.a.status(), r.b.status())
	}
}

func TestPrimaryShowsTheProblemsOfItsStandby(t *testing.T) {
	t.Parallel()
	r := newRestoreStory(t, oneAndOne)
	r.send(r.a, "reused", 1)
	r.awaitCopy()
	r.wan.stalled = []string{logPrefix + "reused"}
	r.send(r.a, "reused", 1)
	r.require("the problem", func() bool {
		behind := r.a.status().Behind
		return len(behind) == 1 && strings.Contains(behind[0].Problem, "the standby reports")
	})
	r.wan.stalled = nil
	r.require("the recovery", func() bool { return len(r.a.status().Behind) == 0 })
}

func TestProducerContinuesAfterAPromotionLosesItsBatches(t *testing.T) {
	t.Parallel()
	r := newRestoreStory(t, oneAndOne)
	r.send(r.a, "orders", 0)
	produce := func(s *site, producer int64, sequence int32, want core.Kind) {
		t.Helper()
		var b record.Builder
		b.Reset(0, 0, s.anyHost().n.now().Wall)
		b.Add(&core.Record{Value: fmt.Append(nil, producer, "-", sequence)})
		batch, h := b.Finish(), r.synced(s)
		record.SetProducer(batch, producer, 0, sequence, false)
		err := r.await(func(done func(error)) {
			h.ask(&request.Append{Appends: []core.Append{{Stream: h.n.Streams[logPrefix+"orders"].ID, Batch: batch, Here: true,
				WaitMax: core.Second, To: appendFunc(func(_ core.Appended, err error) { done(err) })}}})
		})
		if core.KindOf(err) != want {
			t.Fatalf("batch %d of producer %d: got %v, want kind %v", sequence, producer, err, want)
		}
	}
	r.Run(core.Second)
	produce(r.a, 1, 0, core.OK)
	produce(r.a, 2, 0, core.OK)
	r.awaitCopy()
	r.wan.cut(forever)
	produce(r.a, 1, 1, core.OK)
	produce(r.b, 2, 1, core.NotWritable)
	r.b.takeOver()

	// The first producer's batch 1 is lost. The second one still has its own, so batch 2 must not overtake it.
	produce(r.b, 1, 2, core.Unavailable)
	produce(r.b, 1, 3, core.Unavailable)
	produce(r.b, 2, 2, core.Unavailable)
	for _, batch := range [][2]int32{{1, 2}, {1, 3}, {1, 3}, {2, 1}, {2, 2}} {
		produce(r.b, int64(batch[0]), batch[1], core.OK)
	}
	produce(r.b, 1, 5, core.OutOfOrder)
	produce(r.b, 1, 5, core.OutOfOrder)
	if got, want := r.contents(r.b), []string{"1-0", "2-0", "1-2", "1-3", "2-1", "2-2"}; !slices.Equal(got, want) {
		t.Errorf("stored %q, want %q", got, want)
	}
}
