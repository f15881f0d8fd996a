package backup

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/service/auth/authtest"
	"trine/internal/util/memory"
)

func TestQueueIsRestoredWithoutItsSettledMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for seed := range 32 {
			random, c := rand.New(rand.NewPCG(1, uint64(seed))), newCluster(t)
			c.editNodes(func(n *core.NodeInfo) { n.Witness = !n.Self })
			c.readMax = seed & 1
			if seed&2 != 0 {
				c.s.queues.RangesMax = 1
			}
			var states string
			var want []string
			for o := range 12 {
				state := string("sssrd"[random.IntN(5)])
				if states += state; seed&2 != 0 || random.IntN(2) == 0 { // a batch is filtered only as far as one survey reaches
					states += " "
				}
				if state != "s" {
					want = append(want, fmt.Sprint(o, ":", state))
				}
			}
			c.queue(mail, states, core.NodeID(1+seed>>2&1))
			f := c.backup(Choice{})
			r := restored(t, f)
			expect(t, states, r.messages(mail), fmt.Sprint(0, want, 12))
			expect(t, states, r.survey(mail).GivenUp, c.survey(mail).GivenUp)
			expect(t, states, fmt.Sprint(f.Streams[0].Records, result(r.Queue().Inspect, r.id(mail)).Ready), fmt.Sprint(len(want), strings.Count(states, "r")))
		}
	})
}

// transactions writes transactions to a topic, and is the model of what they commit.
type transactions struct {
	c         *testCluster
	next      core.Offset
	sequences [4]int32
	markers   [4]core.Offset // the last one of each producer
	open      map[int64][]core.Offset
	committed []core.Offset
}

func newTransactions(c *testCluster, leader core.NodeID) *transactions {
	c.define(core.Definition{Name: jobs, Policy: core.Single(core.FlushEach), At: []core.NodeID{leader}})
	return &transactions{c: c, open: map[int64][]core.Offset{}}
}

func (x *transactions) append(producer int64, batch []byte) {
	authtest.Must(0, x.c.append(core.Append{Stream: x.c.id(jobs), Batch: batch, Txn: &core.TxnAppend{Begin: true, Marker: cmp.Or(x.markers[producer], -1)}})[0])
	x.next++
}

// write appends a message. Producer 0 uses no transactions.
func (x *transactions) write(producer int64) {
	batch := newBatch(0, "x")
	record.SetProducer(batch, producer, 0, x.sequences[producer], producer > 0)
	if x.sequences[producer]++; producer > 0 {
		x.open[producer] = append(x.open[producer], x.next)
	} else {
		x.committed = append(x.committed, x.next)
	}
	x.append(producer, batch)
}

func (x *transactions) end(producer int64, m record.Marker) {
	if x.open[producer] == nil {
		return
	}
	if m == record.Commit {
		x.committed = append(x.committed, x.open[producer]...)
	}
	delete(x.open, producer)
	x.append(producer, record.NewMarker(m, producer, 0, 0, core.Stamp(x.next)))
	x.markers[producer] = x.next - 1
}

func (x *transactions) messages(start core.Offset) string {
	var all []string
	for _, o := range slices.Sorted(slices.Values(x.committed)) {
		if o >= start {
			all = append(all, fmt.Sprint(o, ":x"))
		}
	}
	return fmt.Sprint(start, all, x.next)
}

// looksBeforeLastPass is how often a backup has read the cluster metadata when its last pass begins.
const looksBeforeLastPass = 4

func TestBackupHasExactlyTheCommittedRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for seed := range 32 {
			random, c := rand.New(rand.NewPCG(2, uint64(seed))), newCluster(t)
			c.editNodes(func(n *core.NodeInfo) { n.Witness = !n.Self })
			c.readMax = seed & 1
			x := newTransactions(c, core.NodeID(1+seed>>1&1))
			if seed&4 != 0 {
				x.write(3) // stays open
			}
			for range 30 {
				if producer := random.Int64N(3); random.IntN(2) == 0 {
					x.write(producer)
				} else {
					x.end(producer, []record.Marker{record.Abort, record.Commit}[random.IntN(2)])
				}
			}
			want, wait, looks := x.messages(0), time.Duration(min(len(x.open), 1))*transactionWait, 0
			c.before = func(what call) error { // what happens after the backup has stopped waiting is not in it
				if what.verb == "documents" {
					looks++
				}
				if r, ok := what.arg.(core.Read); ok && !r.Stable && looks == looksBeforeLastPass {
					x.end(1, record.Commit)
					x.write(0)
				}
				return nil
			}
			began := time.Now()
			f := c.backup(Choice{})
			if took := time.Since(began); took != wait && (wait == 0 || took != wait+markerWait) {
				t.Errorf("seed %d: the backup took %v, want %v", seed, took, wait)
			}
			expect(t, seed, Lacks(f.Contents), []string{})
			expect(t, seed, restored(t, f).messages(jobs), want)
		}
	})
}

func TestOpenTransactionDelaysTheBackup(t *testing.T) {
	type row struct {
		event       func(*transactions) error // before the first read that it applies to
		at          time.Duration
		behind      bool // the read passes the open transaction, in the last pass
		coordinator core.NodeID
		want, lacks string
		took        time.Duration
	}
	const passed = "0 [0:x 2:x 3:x] 4"
	inVirtualTime(t, map[string]row{
		"commit while waiting": {event: func(x *transactions) error { x.end(1, record.Commit); return nil }, at: time.Second, coordinator: 3,
			want: "0 [0:x 1:x 2:x 3:x] 5", took: time.Second},
		"commit just in time": {event: func(x *transactions) error { x.end(1, record.Commit); return nil }, at: 10 * time.Second, want: "0 [0:x 1:x 2:x 3:x] 5"},
		"no commit":           {want: passed},
		"no coordinator":      {coordinator: 3, want: passed, lacks: "it may have been committed"},
		"retention":           {event: func(x *transactions) error { x.c.trim(jobs, 3); return nil }, behind: true, coordinator: 3, want: "3 [3:x] 4"},
		"truncation":          {event: func(x *transactions) error { x.c.broker.Truncate(jobs, 3); return nil }, behind: true, want: "0 [0:x 2:x] 3"},
		"deletion":            {event: func(*transactions) error { return &core.Error{Kind: core.NotExist} }, behind: true, want: "0 [0:x] 1"},
	}, func(t *testing.T, row row) {
		c, began, looks := newCluster(t), time.Now(), 0
		x := newTransactions(c, 1)
		c.define(core.Definition{Name: transactionStates + "0", Policy: core.Single(core.FlushEach), At: []core.NodeID{cmp.Or(row.coordinator, 2)}})
		c.stop(3)
		for _, producer := range []int64{0, 1, 0, 0} {
			x.write(producer)
		}
		c.before = func(what call) error {
			event := row.event
			if what.verb == "documents" {
				looks++
			}
			if r, ok := what.arg.(core.Read); !ok || event == nil || time.Since(began) < row.at || row.behind && (r.Stable || looks < looksBeforeLastPass) {
				return nil
			}
			row.event = nil
			return event(x)
		}
		f := c.backup(Choice{})
		expect(t, "duration", time.Since(began), cmp.Or(row.took, 10*time.Second))
		expectLacks(t, f, row.lacks)
		got := restored(t, f).messages(jobs)
		expect(t, "messages", got[:len(got)-1], row.want[:len(row.want)-1]) // the end may include the marker
	})
}

// expectLacks checks a part of what the first stream of a backup lacks.
func expectLacks(t *testing.T, f backupFile, want string) {
	t.Helper()
	if got := f.Streams[0].Lacks; !strings.Contains(got, want) || want == "" && got != "" {
		t.Errorf("the backup lacks %q, want %q", got, want)
	}
}

func TestBackupFallsBackToAFollower(t *testing.T) {
	type row struct {
		down        []core.NodeID
		leader, all error              // the results of reads from the leader, and of all reads
		elected     bool               // the follower knows a leader
		recover     func(*testCluster) // after one second
		records     int64
		lacks       string
		took        time.Duration
	}
	const patience, follower = 30*time.Second + retryEvery, "taken from a follower"
	inVirtualTime(t, map[string]row{
		"leader is down":       {down: []core.NodeID{2}, leader: errRefused, records: 2, lacks: follower, took: retryEvery},
		"leader has just left": {down: []core.NodeID{2}, records: 2},
		"new leader": {down: []core.NodeID{2}, leader: errRefused, elected: true, records: 2, took: time.Second + retryEvery,
			recover: func(c *testCluster) {
				c.put(core.Change{Stream: jobs, Alter: &core.Alteration{At: []core.NodeID{3, 2}}})
			}},
		"leader refuses":        {leader: errRefused, elected: true, records: 2, lacks: follower, took: patience + 2*retryEvery},
		"all replicas refuse":   {all: errRefused, lacks: "refused", took: patience + 2*retryEvery},
		"no response":           {all: errSilent, lacks: "no response within 20s", took: 2*(readMax+retryEvery) + readMax + 2*(2*readMax+retryEvery)},
		"all replicas are down": {down: []core.NodeID{2, 3}, lacks: "every node with a replica is down", took: patience},
		"deleted while down": {down: []core.NodeID{2, 3}, took: time.Second + retryEvery,
			recover: func(c *testCluster) { c.put(core.Change{Stream: jobs}) }},
	}, func(t *testing.T, row row) {
		c, began := newCluster(t), time.Now()
		c.editNodes(func(n *core.NodeInfo) { n.Witness = !n.Self })
		c.define(core.Definition{Name: jobs, Policy: core.Mirror(2, core.FlushEach), At: []core.NodeID{2, 3}}, "a", "b")
		c.stop(row.down...)
		c.before = func(what call) error {
			if r, ok := what.arg.(core.Read); ok && !r.Copy && c.Streams().Lookup(jobs).Leader == 2 {
				return cmp.Or(row.leader, row.all)
			} else if ok {
				return row.all
			}
			return nil
		}
		c.after = func(_ call, response any) {
			if a, ok := response.(*core.ReadAnswer); ok && !row.elected {
				a.Leader = 0
			}
		}
		if row.recover != nil {
			time.AfterFunc(time.Second+time.Millisecond, func() { row.recover(c) })
		}
		f := c.backup(Choice{})
		expectLacks(t, f, row.lacks)
		expect(t, "records and duration", fmt.Sprint(f.Streams[0].Records, time.Since(began)), fmt.Sprint(row.records, row.took))
	})
}

func TestQueueStateComesFromTheFirstReplicaThatResponds(t *testing.T) {
	type row struct {
		down  core.NodeID
		fail  string
		asked string
	}
	inVirtualTime(t, map[string]row{
		"leader":         {0, "none", "[ask 3 /unsettled]"},
		"leader is down": {3, "none", "[ask 2 /unsettled]"},
		"leader fails":   {0, "ask 3", "[ask 3 /unsettled ask 2 /unsettled]"},
		"others fail":    {0, "ask", "[ask 3 /unsettled ask 2 /unsettled]"},
	}, func(t *testing.T, row row) {
		c := newCluster(t)
		c.queue(mail, "s r", 3, 2, 1)
		c.stop(row.down)
		c.fail(row.fail, -1, errRefused)
		state := authtest.Must(c.s.unsettled(t.Context(), c.Streams().Lookup(mail), 0))
		expect(t, "state", fmt.Sprint(state.Unsettled, c.called("ask")), "[{1 1}] "+row.asked)
		c.fail("survey", -1, errRefused)
		authtest.Error(t, "no replica responds", authtest.ErrorOf(c.s.unsettled(t.Context(), c.Streams().Lookup(mail), 0)), "refused")
	})
}

func TestLastPassHasSettledMessagesOnlyOfAQueueThatWasReadBefore(t *testing.T) {
	inVirtualTime(t, map[string]error{"read before": nil, "unavailable before": errRefused}, func(t *testing.T, failure error) {
		c := newCluster(t)
		c.queue(mail, "s r")
		syncs := 0
		c.before = func(what call) error {
			if what.verb == "sync" {
				if syncs++; syncs == 3 {
					c.publish(mail, "moved")
					result(c.Queue().Purge, core.PurgeAsk{Stream: c.id(mail)})
				}
			} else if what.verb == "survey" && syncs < 3 {
				return failure
			}
			return nil
		}
		f := c.backup(Choice{})
		expectLacks(t, f, "")
		expect(t, "messages", restored(t, f).messages(mail), map[error]string{nil: "0 [1:r 2:moved] 3", errRefused: "0 [] 3"}[failure])
		expect(t, "log", c.log.Messages(), "")
	})
}

func TestBackupEndsAlthoughAStreamKeepsGrowing(t *testing.T) {
	inVirtualTime(t, map[string]bool{"compacted": true, "not compacted": false}, func(t *testing.T, compact bool) {
		c := newCluster(t)
		c.define(core.Definition{Name: rocketOffsets, Keep: core.Keep{Compact: compact}}, "a=1", "b=1")
		c.readMax = 1
		left := 5
		c.before = func(what call) error {
			if what.verb == "read" && left > 0 {
				left--
				c.publish(rocketOffsets, "b=2")
			}
			return nil
		}
		// Compaction can remove an old value at any time, so the new one must be read.
		expect(t, "records", c.backup(Choice{}).Streams[0].Records, map[bool]int{true: 7, false: 3}[compact])
	})
}

func TestUndecodableBatchIsReportedAsMissing(t *testing.T) {
	type row struct {
		intact          int // bytes of the second batch
		lacks, messages string
	}
	inVirtualTime(t, map[string]row{
		"header":  {0, "batch", "0 [0:r] 1"},
		"records": {record.HeaderSize, "omitted the messages at offsets 1 to 1", "0 [0:r 2:r] 3"},
	}, func(t *testing.T, row row) {
		c := newCluster(t)
		c.queue(mail, "r r r")
		c.after = func(_ call, response any) {
			if a, ok := response.(*core.ReadAnswer); ok && len(a.Batches) > 1 {
				second := &a.Batches[len(a.Batches)-2] // each read reaches the end
				*second = append(slices.Clone((*second)[:row.intact]), make([]byte, len(*second)-row.intact)...)
			}
		}
		f := c.backup(Choice{})
		expectLacks(t, f, row.lacks)
		expect(t, "messages", restored(t, f).messages(mail), row.messages)
	})
}

func TestEveryUndecodableBatchIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.queue(mail, "r r r")
		c.after = func(_ call, response any) {
			if a, ok := response.(*core.ReadAnswer); ok {
				for i, b := range a.Batches {
					a.Batches[i] = append(slices.Clone(b[:record.HeaderSize]), make([]byte, len(b)-record.HeaderSize)...)
				}
			}
		}
		f := c.backup(Choice{})
		expectLacks(t, f, "omitted the messages at offsets 0 to 0")
		expectLacks(t, f, "further batches that cannot be decoded: 2")
	})
}

func TestOnlyRemoteStreamsAreReadAhead(t *testing.T) {
	type row struct {
		leader   core.NodeID
		states   string
		lowOnRAM bool
		reads    string // in the first pass, with the number of reads that had begun when each block was written
		mib      int
	}
	inVirtualTime(t, map[string]row{
		"local":         {1, "r r r", false, "[0 1 2] [1 2 3]", 1},
		"remote":        {2, "r r r", false, "[0 1 2] [2 3 3]", 8},
		"settled":       {2, "r s r r", false, "[0 2 3] [1 3 3]", 8},
		"little memory": {2, "r r r", true, "[0 1 2] [1 2 3]", 1},
	}, func(t *testing.T, row row) {
		c := newCluster(t)
		c.queue(mail, row.states, row.leader)
		if c.readMax = 1; row.lowOnRAM {
			c.s.o.Budget.Account().Add(memory.Backup, 1<<30)
		}
		var begun []int
		authtest.Must(0, c.s.Write(t.Context(), Choice{}, ioFunc(func(b []byte) (int, error) {
			if _, err := record.Check(b); err == nil {
				synctest.Wait()
				begun = append(begun, len(c.called("read")))
			}
			return len(b), nil
		})))
		var offsets []core.Offset
		for _, what := range c.called("read") {
			offsets = append(offsets, what.arg.(core.Read).Parts[0].From)
			expect(t, "MiB per read", what.arg.(core.Read).BytesMax>>20, row.mib)
		}
		expect(t, "reads", fmt.Sprint(offsets[:len(offsets)-2], begun), row.reads)
	})
}

func TestReadIsRepeatedIfReadingAheadHasFailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for n := range 4 {
			c := newCluster(t)
			c.define(core.Definition{Name: jobs, Policy: core.Single(core.FlushEach), At: []core.NodeID{2}}, "a", "b", "c", "d")
			c.readMax = 1
			c.atCall(3+n, func() error { return errRefused })
			expect(t, n, restored(t, c.backup(Choice{})).messages(jobs), "0 [0:a 1:b 2:c 3:d] 4")
		}
	})
}

func TestRemoteStreamsShareTheMemoryForReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		for _, name := range []string{jobs, trades} {
			c.define(core.Definition{Name: name, Policy: core.Single(core.FlushEach), At: []core.NodeID{2}})
		}
		c.define(core.Definition{Name: rocketOffsets, Policy: core.Single(core.FlushEach), At: []core.NodeID{2}})
		c.fail("read", 4, errRefused)
		c.backup(Choice{})
		mib := func(what call) int { return what.arg.(core.Read).BytesMax >> 20 }
		expect(t, "MiB for one of two streams, and for a single one", fmt.Sprint(mib(c.called("read")[2]), mib(c.called("read " + rocketOffsets)[0])), "4 8")
	})
}

func TestBatchThatOneSurveyDoesNotCoverLosesNoMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.s.queues.RangesMax = 1
		c.queue(mail, "rsrsr sr")
		expect(t, "messages", restored(t, c.backup(Choice{})).messages(mail), "0 [0:r 2:r 3:s 4:r 6:r] 7")
	})
}

func TestStreamKeepsItsEndIfCompactionHasRemovedItsLastBatches(t *testing.T) {
	inVirtualTime(t, map[string]int64{"plain": 0, "behind a transaction": 1}, func(t *testing.T, producer int64) {
		c := newCluster(t)
		x := newTransactions(c, 1)
		for _, producer := range []int64{0, producer, 0, 0} {
			x.write(producer)
		}
		c.after = func(_ call, response any) {
			if a, ok := response.(*core.ReadAnswer); ok {
				a.Batches = below(a.Batches, 3)
			}
		}
		expect(t, "messages", restored(t, c.backup(Choice{})).messages(jobs), []string{"0 [0:x 1:x 2:x] 4", "0 [0:x 2:x] 4"}[producer])
	})
}
