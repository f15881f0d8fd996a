package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
	"trine/internal/journal/vfs"
	"trine/internal/standby"
)

// runSiteStory runs a story without faults, once the initial copy of a whole cluster is complete.
func runSiteStory(t *testing.T, sizes int, story func(x *sites, primary, follower *site)) {
	t.Helper()
	x := newSites(storySeed(sizes, 1), "", siteTrace())
	x.whole, x.fragile, x.skewed = true, false, false
	for _, s := range x.both {
		s.w.tiny = true
	}
	expectClean(t, x.run(func(x *sites) {
		if x.settle() {
			story(x, x.both[0], x.both[1])
		}
	}))
}

func (s *site) mustPut(t *testing.T, changes ...core.Change) {
	t.Helper()
	if err := s.x.await(s.anyHost().putting(changes)); err != nil {
		t.Fatal(err)
	}
}

func TestRenamedStreamIsCopiedUnderItsNewName(t *testing.T) {
	t.Parallel()
	runSiteStory(t, threeAndOne, func(x *sites, primary, follower *site) {
		d, _ := x.load.definition(primary, faultPrefix+"restored") // not copied, as during a restore
		primary.mustPut(t, core.Change{Define: d})
		for _, name := range []string{logPrefix + "first", logPrefix + "second"} {
			x.Run(200 * core.Millisecond)
			primary.anyHost().produce(d.Name, &write{}, nil)
			x.Run(core.Second)
			primary.mustPut(t, core.Change{Stream: d.Name, To: name})
			d.Name = name
			x.Run(2 * core.Second)
			if status := follower.status(); slices.ContainsFunc(status.Behind, func(l standby.StreamLag) bool { return l.Name == name }) {
				t.Errorf("%s is not copied: %v", name, status.Behind)
			}
		}
	})
}

func TestRoundsContinueWhileStreamsAreDeletedConstantly(t *testing.T) {
	t.Parallel()
	runSiteStory(t, oneAndOne, func(x *sites, primary, follower *site) {
		for range 60 {
			primary.anyHost().recreate(tempLog)
			x.Run(20 * core.Millisecond)
			primary.anyHost().produce(tempLog, &write{}, nil)
			x.Run(80 * core.Millisecond)
		}
		if lag := stampAt(x.now) - follower.status().CopiedAt; lag > 3000 {
			t.Errorf("the standby lags by %d ms", lag)
		}
	})
}

func TestCompactedTopicIsCopiedAgainAfterMissingDeletions(t *testing.T) {
	t.Parallel()
	runSiteStory(t, oneAndOne, func(x *sites, primary, follower *site) {
		primary.mustPut(t, core.Change{Stream: compactedLog, Alter: &core.Alteration{Keep: &core.Keep{Compact: true, TombstoneMs: 1000}}})
		_, compacted := primary.anyHost().topic(compactedLog)
		compacted.mayDiverge = true
		x.Run(core.Second)
		x.pause()
		x.Run(20 * core.Second)
		x.repairLink()
		if !x.eventually(5*core.Second, 200*core.Millisecond, follower.diverged) {
			t.Error("the link continued although it may have missed deletions")
		}
	})
}

const lazyLog = logPrefix + "lazy"

// createLazyLog creates a log that a power cut empties, and waits until the standby has its first records.
func (s *site) createLazyLog(t *testing.T) {
	d, created := s.x.load.definition(s, lazyLog)
	d.Policy, created.policy = core.Single(core.FlushLazy), core.Single(core.FlushLazy)
	s.mustPut(t, core.Change{Define: d})
	s.writeLazily(5)
	s.x.Run(core.Second)
}

func (s *site) writeLazily(records int) {
	for range records {
		s.x.await(func(done func(error)) { s.anyHost().produce(lazyLog, &write{}, done) })
	}
}

// reuseOffsets cuts the link, lets the site lose all unflushed records, and writes others at their offsets.
func (s *site) reuseOffsets() {
	n := s.w.Nodes[0]
	s.x.wan.cut(forever)
	s.cuts[n.ID] = true
	n.end("power cut", func() *vfs.MemFS { return n.fs.Crash(1, 0) })
	s.start(n)
	s.x.Run(3 * core.Second)
	s.writeLazily(8)
}

func TestClustersConvergeAfterANewPrimaryLosesCopiedRecords(t *testing.T) {
	t.Parallel()
	for _, promoteAgain := range []bool{false, true} {
		runSiteStory(t, oneAndOne, func(x *sites, a, b *site) {
			a.createLazyLog(t)
			x.switchOver()
			x.Until(core.Second, func() bool { return a.state.Phase == standby.Standby })
			if b.reuseOffsets(); promoteAgain {
				a.takeOver()
			}
		})
	}
	runSiteStory(t, oneAndOne, func(x *sites, a, b *site) { // between a rejoin's comparison and its copy
		a.createLazyLog(t)
		x.wan.cut(forever)
		a.writeLazily(2)
		x.wan.cut(0)
		b.takeOver()
		x.Until(5*core.Second, func() bool { return a.state.Phase == standby.Fenced })
		x.Run(10 * core.Millisecond)
		x.repairLink()
		x.Until(core.Second, func() bool { return a.state.Phase == standby.Standby })
		b.reuseOffsets()
	})
}

// auditClosely checks the standby's consistency continuously for a while.
func (s *site) auditClosely() {
	for range 60 {
		if r := s.readSite(isLive); r != nil {
			s.x.checkConsistency(r)
		}
		s.x.Run(25 * core.Millisecond)
	}
}

// fillTempQueue stops the load, and sends messages that stay in tempQueue or workQueue.
func (s *site) fillTempQueue(messages int) {
	l, h := &s.x.load, s.anyHost()
	l.stopped, l.heldQueues = true, []string{tempQueue, workQueue}
	if h.n.Streams[tempQueue] == nil {
		h.recreate(tempQueue)
		s.x.Run(core.Second)
	}
	for range messages {
		l.messages = append(l.messages, &message{})
		h.produce(inQueue, &write{message: l.messages[len(l.messages)-1]}, nil)
	}
}

func TestMessageDoesNotVanishWithAQueueThatIsCreatedAgain(t *testing.T) {
	t.Parallel()
	runSiteStory(t, oneAndOne, func(x *sites, primary, follower *site) {
		primary.fillTempQueue(12)
		follower.auditClosely()
		x.wan.stalled, x.load.heldQueues = []string{workQueue}, []string{workQueue}
		x.Run(core.Second)
		_, deleted := primary.anyHost().topic(tempQueue)
		deleted.deleted = true
		primary.mustPut(t, core.Change{Stream: tempQueue})
		primary.anyHost().recreate(tempQueue)
		follower.auditClosely()
	})
}

func TestMessageDoesNotVanishInAGap(t *testing.T) {
	t.Parallel()
	runSiteStory(t, oneAndOne, func(x *sites, primary, follower *site) {
		x.forgetful = true
		primary.fillTempQueue(0)
		x.Run(11 * core.Second) // until settled messages are no longer kept

		// One round waits for the log, so that the next one has the acknowledgments and waits for tempQueue.
		x.wan.stalled = []string{plainLog}
		primary.anyHost().produce(plainLog, &write{}, nil)
		x.Run(400 * core.Millisecond)
		x.wan.stalled = []string{plainLog, tempQueue}
		primary.fillTempQueue(120)
		x.Run(1500 * core.Millisecond)
		x.wan.stalled = []string{tempQueue}
		x.Run(500 * core.Millisecond)

		// The messages move beyond the ends of that round, and tempQueue releases them.
		x.wan.stalled, x.load.heldQueues = []string{tempQueue, workQueue}, []string{workQueue}
		x.Run(2500 * core.Millisecond)
		x.wan.stalled = []string{workQueue}
		follower.auditClosely()
	})
}

func TestDeletedTopicNeverHasAPositionAheadOfItsCopy(t *testing.T) {
	t.Parallel()
	runSiteStory(t, oneAndOne, func(x *sites, primary, follower *site) {
		x.load.stopped = true
		for round := range core.Time(8) {
			h := primary.anyHost()
			if h.n.Streams[tempLog] == nil {
				h.recreate(tempLog)
			}
			x.Run(2*core.Second + round*50*core.Millisecond)
			x.await(func(done func(error)) { h.produce(tempLog, &write{}, done) })
			h.commitPosition(tempLog)
			x.wan.slowUntil = x.now + 500*core.Millisecond // so that the topic is deleted before it is fetched
			x.Run(300 * core.Millisecond)
			_, deleted := h.topic(tempLog)
			deleted.deleted = true
			primary.mustPut(t, core.Change{Stream: tempLog})
			follower.auditClosely()
		}
	})
}

func TestPromotionReportsIncompleteTransactions(t *testing.T) {
	t.Parallel()
	runSiteStory(t, oneAndOne, func(x *sites, primary, follower *site) {
		x.wan.stalled = []string{trimmedLog}
		for range 5 {
			primary.anyHost().transact()
		}
		x.load.stopped = true
		x.Run(1500 * core.Millisecond)
		follower.takeOver()
		x.wan.stalled = nil
		if x.settle(); x.reached["incomplete transaction reported"] == 0 {
			t.Error("no transaction was incomplete")
		}
	})
}

func TestRejoinRestoresWhatOnlyTheFormerPrimaryTrimmed(t *testing.T) {
	t.Parallel()
	runSiteStory(t, oneAndOne, func(x *sites, primary, follower *site) {
		x.load.stopped = true
		h := primary.anyHost()
		h.produce(trimmedLog, &write{}, nil)
		x.Run(2 * core.Second)
		x.wan.cut(forever)
		stream, trimmed := h.topic(trimmedLog)
		trimmed.trimmed[primary] = trimmed.ends[primary]
		h.ask(&request.Trim{Args: &core.Trim{Stream: stream.ID, Before: -1}, Done: func(core.Offset, error) {}})
		follower.takeOver()
		x.wan.cut(0)
		if x.settle() {
			x.converge()
		}
	})
}

func TestUnsafeLinkCommandsAreRefused(t *testing.T) {
	t.Parallel()
	promote := func(w *standby.Worker, done func(error)) { w.Promote(standby.PromoteOptions{}, done) }
	switchOver := func(w *standby.Worker, done func(error)) { w.Switch(core.Second, done) }
	runSiteStory(t, oneAndOne, func(x *sites, primary, follower *site) {
		refused := func(s *site, command func(*standby.Worker, func(error)), reason string) {
			t.Helper()
			if err := s.command(command); core.KindOf(err) != core.Conflict || !strings.Contains(err.Error(), reason) {
				t.Errorf("got %v, want a conflict with %q", err, reason)
			}
		}
		refused(follower, promote, "the other cluster is reachable")
		refused(follower, (*standby.Worker).Rejoin, "no stream has diverged")
		refused(primary, (*standby.Worker).Rejoin, "only a fenced cluster")
		refused(primary, switchOver, `in phase "primary"`)
		x.pause()
		refused(follower, switchOver, "paused")
		x.settle()
		x.wan.cut(forever)
		x.Run(4 * core.Second)
		refused(follower, switchOver, "the primary is unreachable")
		if err := follower.command(promote); err != nil {
			t.Errorf("failed to promote while the primary is unreachable: %v", err)
		}
		x.wan.cut(0)
		x.Until(5*core.Second, func() bool { return primary.state.Phase == standby.Fenced })
		x.Run(100 * core.Millisecond)
		refused(primary, promote, "rejoin instead")
	})
}

func TestIdleStreamsCauseNoTrafficBetweenSites(t *testing.T) {
	t.Parallel()
	runSiteStory(t, oneAndOne, func(x *sites, primary, follower *site) {
		x.load.stopped = true
		traffic := func() int {
			x.Run(4 * core.Second)
			before := x.wan.bytes
			x.Run(2 * core.Second)
			return x.wan.bytes - before
		}
		few, streams := traffic(), 200
		var changes []core.Change
		for i := range streams {
			d, _ := x.load.definition(primary, fmt.Sprint(logPrefix, i))
			d.Policy = core.Single(core.FlushEach)
			if changes = append(changes, core.Change{Define: d}); len(changes) == 100 {
				primary.mustPut(t, changes...)
				changes = nil
			}
		}
		if many := traffic(); many > few+few/4 {
			t.Errorf("%d idle streams raised the traffic from %d to %d bytes", streams, few, many)
		}
		if status := follower.status(); status.Streams < streams || len(status.Behind) > 0 {
			t.Errorf("the standby has %d streams, of which %d are behind", status.Streams, len(status.Behind))
		}
		x.switchOver()
	})
}
