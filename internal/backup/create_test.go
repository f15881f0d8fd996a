package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/backup/archive"
	"trine/internal/core"
	"trine/internal/service/auth/authtest"
)

const (
	jobs   = "kafka/jobs/0"
	trades = "rocket/trades/broker-1/0"
	mail   = "amqp/q/%2F/mail"
)

func TestIndexDescribesTheBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.topic(jobs, "a", "b", "c")
		c.trim(jobs, 1)
		c.define(core.Definition{Name: "amqp/q/%2F/exclusive", Owner: c.s.self()}, "x")
		c.put(doc("kafka/topic/jobs", "{}"), doc("gate/user/ops", "{}"), doc("cluster/id", "1"),
			core.Change{Key: "owned", Value: []byte("x"), Owner: c.s.self()})
		c.before = func(what call) error {
			if what.verb == "keep" && c.Streams().Lookup(mail) == nil {
				c.queue(mail, "s r s")
				return errRefused
			}
			return nil
		}
		began := c.s.stamp()
		f := c.backup(Choice{})
		expect(t, "beginning", f.Begin, archive.Begin{At: began, Release: "1.2.3"})
		expect(t, "duration and documents", fmt.Sprint(f.Ended-began, f.Documents), "200 2")
		expect(t, "streams", f.Streams, []archive.Held{
			{Number: 2, Name: mail, Queue: true, Next: 3, Records: 1, Bytes: c.survey(mail).Bytes / 3},
			{Number: 1, Name: jobs, Start: 1, Next: 3, Records: 2, Bytes: c.survey(jobs).Bytes}})
		expect(t, "definitions", len(f.blockSizes(archive.KindStream)), 2)
		expect(t, "blocks with nothing to say", append(f.blockSizes(archive.KindTracking), f.blockSizes(archive.KindDeadLetters)...), "[]")

		f = c.backup(Choice{Queues: []string{"m*"}, Host: "/", LocalOnly: true})
		expect(t, "selection", fmt.Sprintf("%q", f.Only), `["queue m* in virtual host /" "messages on local disks"]`)
		expect(t, "selected streams and documents", fmt.Sprint(len(f.Streams), f.blockSizes(archive.KindDocuments)), "1 []")
		expect(t, "searches for the local start", c.called("find"), "[]")
	})
}

func TestLargeContentsAreSplitIntoBlocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		for i := range 7 {
			c.put(doc(fmt.Sprint(i), "%s", make([]byte, documentsBytes/2-1)))
		}
		c.define(core.Definition{Name: jobs, Policy: core.Single(core.FlushEach), At: []core.NodeID{2}})
		value := strings.Repeat("x", readBytes/2-100)
		value += strings.Repeat("x", readBytes/2-len(newBatch(0, value)))
		for range 3 {
			c.append(core.Append{Stream: c.id(jobs), Batch: newBatch(0, value)})
		}
		f := c.backup(Choice{})
		for kind, want := range map[archive.Kind]string{archive.KindDocuments: "[384 384 128]", archive.KindBatches: "[1024 512]"} {
			sizes := f.blockSizes(kind)
			for i := range sizes {
				sizes[i] >>= 10
			}
			expect(t, "KiB in each block", sizes, want)
		}
		expectEachFailedWriteToEndTheBackup(c)
	})
}

func expectEachFailedWriteToEndTheBackup(c *testCluster) {
	full := errors.New("disk full")
	for n, left := 1, 0; left <= 0; n++ {
		left = n
		err := c.s.Write(c.t.Context(), Choice{}, ioFunc(func(b []byte) (int, error) {
			if left--; left == 0 {
				return 0, full
			}
			return len(b), nil
		}))
		if (err == full) != (left <= 0) {
			c.t.Errorf("write %d failed, and the backup returned %v", n, err)
		}
	}
}

func TestBackupIsCompleteOrFailsWhicheverStepFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.populate("new", 1)
		c.stop(2, 3)
		complete := c.backup(Choice{})
		expectEachFailedWriteToEndTheBackup(c)
		canceled := errors.New("canceled by the test")
		for _, fault := range []error{errRefused, canceled} {
			for n := 1; ; n++ {
				ctx, cancel := context.WithCancelCause(t.Context())
				failed := c.atCall(n, func() error {
					if fault == canceled {
						cancel(canceled)
						return errSilent
					}
					return fault
				})
				var file bytes.Buffer
				began := time.Now()
				c.log.Messages()
				err := c.s.Write(ctx, Choice{}, &file)
				if cancel(nil); failed.verb == "" {
					break
				}
				got, reported := archive.Verify(&file, nil)
				switch what := fmt.Sprint(fault, " in ", failed); {
				case fault == canceled:
					authtest.Error(t, what, reported, "canceled")
					expect(t, what, fmt.Sprint(err, " ", time.Since(began), c.log.Messages()), fmt.Sprint(reported, " 0s"))
				case failed.verb == "sync":
					expect(t, what, []error{err, reported}, []error{fault, fault})
				case err != nil || reported != nil:
					t.Errorf("%s: got %v and %v", what, err, reported)
				default:
					expect(t, what, got.Streams, complete.Streams)
				}
			}
		}
		expect(t, "reserved memory", c.s.o.Budget.Used(), 0)
	})
}

// Whatever says that a message was processed must not be newer than the messages.
func TestBackupIsConsistentWheneverTheClusterChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const doomed, created, recreated = "kafka/doomed/0", "kafka/created/0", "kafka/recreated/0"
		for n := 1; ; n++ {
			c := newCluster(t)
			c.stop(2, 3)
			for _, name := range []string{trades, doomed, recreated} {
				c.topic(name, "old")
			}
			c.topic(rocketOffsets)
			keep := core.Keep{MsMax: 5000, Tier: core.Tiering{Discard: true}}
			changed := c.atCall(n, func() error {
				c.calls = c.calls[len(c.calls)-1:]
				c.publish(trades, "new")
				c.publish(rocketOffsets, rocketOffset("g trades broker-1 0=2"))
				result(c.Streams().Track, core.TrackRequest{Stream: c.id(trades), Update: core.Tracking{Offsets: []core.Tracked{{Name: "g", Value: 1}}}})
				c.put(core.Change{Stream: doomed}, core.Change{Stream: recreated}, core.Change{Stream: trades, Alter: &core.Alteration{Keep: &keep}},
					doc("kafka/topic/created", "{}"))
				c.topic(created, "new")
				c.topic(recreated, "new")
				return nil
			})
			f := c.backup(Choice{})
			if changed.verb == "" {
				return
			}
			r, what := newCluster(t), fmt.Sprint("change before call ", n, ", ", changed)
			done := r.restore(f, Wish{})
			offsets := len(r.groups()) + len(result(r.Streams().Track, core.TrackRequest{Stream: r.id(trades), All: true}).Offsets)
			if offsets > 0 && r.survey(trades).End != 2 || len(c.called("keep")) > 0 && offsets != 2 {
				t.Errorf("%s: got %d offsets for the messages %s", what, offsets, r.messages(trades))
			}
			if len(c.called("sync")) == 0 && changed.verb != "documents" {
				expect(t, what, r.messages(created)+r.value("kafka/topic/created"), "missing")
				continue
			}
			expect(t, what, []string{r.messages(trades), r.messages(doomed), r.messages(created), r.messages(recreated)},
				"[0 [0:old 1:new] 2 missing 0 [0:new] 1 0 [0:new] 1]")
			expect(t, what, fmt.Sprint(r.Streams().Lookup(trades).Keep.MsMax, len(r.documents("kafka/topic/")), done.Lacks, done.Messages), "5000 1 [] 4")
			if definitions := len(f.blockSizes(archive.KindStream)); definitions > len(f.Streams) && r.Streams().Lookup(trades).Keep.Tier.Discard {
				t.Errorf("%s: the restored topic discards what it has uploaded", what)
			}
			if slices.ContainsFunc(f.Streams, func(h archive.Held) bool { return h.Lacks != "" }) {
				t.Errorf("%s: got %+v", what, f.Streams)
			}
			expect(t, what, r.Streams().List(staging), "[]")
		}
	})
}

func TestLastPassesAreRepeatedIfANodeHasRestarted(t *testing.T) {
	type row struct {
		event          func(*core.NodeInfo)
		events, passes int
	}
	inVirtualTime(t, map[string]row{
		"no restart":        {passes: 1},
		"a node fails":      {func(n *core.NodeInfo) { n.Alive, n.Incarnation = n.Self, n.Incarnation*core.Incarnation(n.Node) }, 1, 1},
		"one restart":       {func(n *core.NodeInfo) { n.Incarnation++ }, 1, 2},
		"constant restarts": {func(n *core.NodeInfo) { n.Incarnation++ }, 100, 3},
	}, func(t *testing.T, row row) {
		c := newCluster(t)
		c.editNodes(func(n *core.NodeInfo) { n.Witness = !n.Self })
		c.before = func(what call) error {
			if what.verb == "keep" && row.events > 0 {
				row.events--
				c.editNodes(row.event)
			}
			return nil
		}
		c.backup(Choice{})
		expect(t, "passes", len(c.called("keep")), row.passes)
	})
}

func TestNodesKeepSettledMessagesOnlyDuringTheLastPasses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.topic(jobs, "a")
		c.topic(rocketOffsets)
		c.stop(3)
		c.fail("track", 1, errSilent) // for answerMax, in which the request is renewed twice
		c.backup(Choice{})
		time.Sleep(time.Minute)
		expect(t, "requests", c.called("ask"), "[ask 2 /keep ask 2 /keep ask 2 /keep]")
		expect(t, "period", c.called("keep")[0].arg, core.Time(30*time.Second))
		c.stop(2, 3)
		c.calls = nil
		c.backup(Choice{})
		expect(t, "passes", slices.DeleteFunc(c.calls, func(what call) bool { return what.verb == "documents" }),
			"[sync read kafka/jobs/0 keep sync read kafka/jobs/0 read rocket/offsets track kafka/jobs/0 "+
				"sync read kafka/jobs/0 sync read kafka/jobs/0]")
	})
}

func TestBackupWaitsBrieflyForANodeThatDoesNotRespond(t *testing.T) {
	type row struct {
		call  string
		times int
		err   string
		took  time.Duration
	}
	inVirtualTime(t, map[string]row{
		"responds at last": {"ask 3", 20, "", 4 * time.Second},
		"never responds":   {"ask 3", 21, "node 3 did not respond", 4 * time.Second},
		"this node fails":  {"keep", -1, "node 1 did not respond", 4 * time.Second},
	}, func(t *testing.T, row row) {
		c, began := newCluster(t), time.Now()
		c.fail(row.call, row.times, errRefused)
		authtest.Error(t, "backup", c.s.Write(t.Context(), Choice{}, new(bytes.Buffer)), row.err)
		expect(t, "duration", time.Since(began), row.took)
	})
}

// Deleting a virtual host removes thousands of queues at once, so a pause for each of them would stall the backup.
func TestBackupDoesNotWaitForDeletedQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for n := 1; ; n++ {
			c := newCluster(t)
			var deletions []core.Change
			for i := range 3 {
				name := fmt.Sprint(mail, i)
				c.queue(name, "r", 2)
				deletions = append(deletions, core.Change{Stream: name})
			}
			deleted := c.atCall(n, func() error {
				c.put(deletions...)
				return nil
			})
			began := time.Now()
			c.backup(Choice{})
			if deleted.verb == "" {
				return
			}
			// The request that the deletion interrupts may be retried once.
			if took := time.Since(began); took >= 2*retryEvery {
				t.Errorf("deletion before call %d, %s: the backup took %v, want less than %v", n, deleted, took, 2*retryEvery)
			}
		}
	})
}
