package backup

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front"
	"trine/internal/front/interop"
	"trine/internal/front/interop/sharing"
	"trine/internal/service/auth/authtest"
	"trine/internal/service/monitor"
)

var jobsID = bytes.Repeat([]byte{1}, 16)

// The following functions return records for testCluster.publish. The offset 0 is a deletion.

func kafkaOffset(group, topic string, partition int32, offset int) string {
	key, value := kmsg.OffsetCommitKey{Version: 1, Group: group, Topic: topic, Partition: partition}, []byte(nil)
	if offset != 0 {
		value = (&kmsg.OffsetCommitValue{Version: 3, Offset: int64(offset), LeaderEpoch: 7, Metadata: strings.Repeat("m", int(partition))}).AppendTo(nil)
	}
	return fmt.Sprintf("%s=%s", key.AppendTo(nil), value)
}

func shareOffset(topicID []byte, partition byte, offset int) string {
	return fmt.Sprintf("\x00\x00\x00\x07workers%s\x00\x00\x00%c=%s", topicID, partition, binary.BigEndian.AppendUint64(make([]byte, 14), uint64(offset)))
}

func rocketOffset(text string) string { return strings.ReplaceAll(text, " ", "\x00") }

// backupWithOffsets has two topics of each protocol, and jobs and trades are shared with the other one.
func backupWithOffsets(t *testing.T, choice Choice) backupFile {
	c := newCluster(t)
	view := sharing.TopicID("trade-view", c.topic(trades))
	c.put(doc("share/kafka/trade-view", `{"logs":[{"id":%d}]}`, c.id(trades)), doc("share/rocketmq/job-view", `{"logs":[{"id":%d,"number":8}]}`, c.topic(jobs)),
		doc("kafka/topic/jobs", `{"id":"%x"}`, jobsID), doc("kafka/topic/__consumer_offsets", "{}"))
	c.topic("kafka/other/0", "a", "b")
	c.topic("rocket/misc/broker-1/0")
	c.topic(consumerOffsets+"0", kafkaOffset("g", "jobs", 1, 9), kafkaOffset("g", "jobs", 1, 2), kafkaOffset("g", "jobs", 0, 1), kafkaOffset("g", "other", 0, 3),
		kafkaOffset("left", "jobs", 0, 4), kafkaOffset("left", "jobs", 0, 0), kafkaOffset("g", "deleted", 0, 5), kafkaOffset("g", "trade-view", 0, 6), "\x00\x02members=x")
	c.topic(shareStates+"0", shareOffset(jobsID, 0, 0), shareOffset(jobsID, 1, -1), shareOffset(make([]byte, 16), 0, 5), "\x00\x01update=x")
	authtest.Must(0, c.append(core.Append{Stream: c.id(shareStates + "0"), Records: []core.Record{{Stamp: -1,
		Key: slices.Concat([]byte("\x00\x00\x00\x07workers"), view[:], make([]byte, 4)), Value: append(make([]byte, 21), 7)}}})[0])
	c.topic(rocketOffsets)
	for _, text := range []string{"r trades b 0=9", "r trades b 0=1", "r misc b 0=2", "left trades b 0=3", "left trades b 0=", "r job-view shared 8=4", "r deleted b 0=5"} {
		c.publish(rocketOffsets, rocketOffset(text))
	}
	return c.backup(choice)
}

func TestGroupsGetTheirOffsetsInTheRestoredTopics(t *testing.T) {
	type row struct {
		backup   Choice
		wish     Wish
		existing []string
		want     string
	}
	topics := func(names ...string) Choice { return Choice{Topics: names} }
	const inJobs, inShare, others = "g jobs/0=1 g jobs/1=2m", "workers jobs/0=0", "old kept b 0=1 old trades b 0=1"
	inVirtualTime(t, map[string]row{
		"empty cluster":     {want: "r deleted b 0=5 r job-view shared 8=4 r misc b 0=2 r trades b 0=1 " + inShare + " workers trade-view/0=7"},
		"selected restore":  {wish: Wish{Choice: topics("jobs", "trades")}, want: inJobs + " r trades b 0=1 " + inShare},
		"selected backup":   {backup: topics("jobs", "trades"), wish: Wish{Choice: topics("*")}, want: inJobs + " r trades b 0=1 " + inShare},
		"renamed for Kafka": {wish: Wish{Choice: topics("jobs"), As: "copy"}, existing: []string{jobs}, want: "g copy/0=1 g copy/1=2m " + others + " r trades b 0=8 workers copy/0=0"},
		"renamed for RocketMQ": {wish: Wish{Choice: topics("trades"), As: "copy"}, existing: []string{trades},
			want: others + " r copy b 0=1 r trades b 0=8"},
		"replaced for Kafka": {wish: Wish{Choice: topics("jobs", "trades"), Force: true}, existing: []string{jobs},
			want: inJobs + " old jobs/0=-1 old jobs/1=-1 " + others + " r trades b 0=1 " + inShare},
		"replaced for RocketMQ": {wish: Wish{Choice: topics("jobs", "trades"), Force: true}, existing: []string{trades},
			want: inJobs + " old kept b 0=1 r trades b 0=1 " + inShare},
		"everything": {wish: Wish{Force: true}, existing: []string{"kafka/kept/0"}, want: inJobs + " g other/0=3 g trade-view/0=6 " +
			"old kept b 0=1 old trade-view/0=-1 old trades b 0=1 r job-view shared 1=4 r misc b 0=2 r trades b 0=1 " + inShare + " workers trade-view/0=7"},
	}, func(t *testing.T, row row) {
		f, c := backupWithOffsets(t, row.backup), newCluster(t)
		for _, name := range row.existing {
			c.topic(name)
			c.put(doc("share/kafka/trade-view", "{}"))
			c.topic(consumerOffsets+"0", kafkaOffset("expired", "jobs", 0, 1), kafkaOffset("old", "jobs", 0, 1), kafkaOffset("g", "jobs", 0, 8), "\x00\x02members=x",
				kafkaOffset("gone", "jobs", 0, 1), kafkaOffset("gone", "jobs", 0, 0), kafkaOffset("old", "kept", 0, 1), kafkaOffset("old", "trade-view", 0, 1))
			c.trim(consumerOffsets+"0", 1)
			c.topic(consumerOffsets+"1", kafkaOffset("old", "jobs", 1, 1))
			c.topic(rocketOffsets, rocketOffset("old kept b 0=1"), rocketOffset("r trades b 0=8"), rocketOffset("old trades b 0=1"))
			c.topic(rocketOffsets+"/b/0", rocketOffset("message trades b 0=1")) // a topic named offsets
			c.readMax = 1
		}
		c.restore(f, row.wish)
		expect(t, "offsets", c.groups(), "["+row.want+"]")
		for stream, replaced := range map[string]bool{consumerOffsets: strings.Contains(row.want, "=-1"), rocketOffsets: row.wish.Force && slices.Contains(row.existing, trades)} {
			expect(t, stream+" is searched", len(c.called("read "+stream)) > 0, replaced)
		}
		for _, what := range c.called("offsets") {
			at := what.arg.([]monitor.Progress)
			if !slices.IsSortedFunc(at, func(a, b monitor.Progress) int {
				return strings.Compare(fmt.Sprint(a.Topic, a.Partition), fmt.Sprint(b.Topic, b.Partition))
			}) || len(at) == 0 {
				t.Errorf("%v: got %v", what, at)
			}
			for _, p := range at {
				want := interop.ParseFields([]byte(c.value("kafka/topic/" + p.Topic))).Text("id")
				if what.name != "workers" {
					want = ""
				} else if p.Topic == "trade-view" {
					id := sharing.TopicID(p.Topic, c.id(trades))
					want = hex.EncodeToString(id[:])
				} else if want == hex.EncodeToString(jobsID) || strings.Trim(want, "0") == "" {
					t.Errorf("the restored topic has the ID %q", want)
				}
				expect(t, what, p.TopicID, want)
			}
		}
		whole := row.wish.All() && row.existing == nil
		expect(t, "the topic of offsets is restored", c.value("kafka/topic/__consumer_offsets") != "", whole)
		if whole {
			expect(t, "records of offsets", strings.Count(c.messages(consumerOffsets+"0"), "\xff\xff\xff\xff"), 7) // without epochs and members
			expect(t, "members", strings.Contains(c.messages(consumerOffsets+"0"), ":x"), false)
		}
	})
}

func TestSelectedBackupHasOnlyTheOffsetsInItsTopics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		records := map[string]int64{}
		for _, h := range backupWithOffsets(t, Choice{Topics: []string{"other", "misc"}}).Streams {
			records[h.Name] = h.Records
		}
		expect(t, "records", records, map[string]int{consumerOffsets + "0": 1, shareStates + "0": 5, rocketOffsets: 1, "kafka/other/0": 2, "rocket/misc/broker-1/0": 0})
	})
}

func TestOffsetsInTransactionsOfAReplacedTopicAreDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, c := populatedBackup(t), newCluster(t)
		x := newTransactions(c, 1)
		x.write(1)
		x.end(1, record.Commit)
		c.publish(jobs, kafkaOffset("old", "jobs", 0, 1))
		c.put(core.Change{Stream: jobs, To: consumerOffsets + "0"})
		c.topic(jobs)
		c.broker.Garble(consumerOffsets + "0")
		wish := Wish{Choice: Choice{Topics: []string{"jobs"}}, Force: true}
		authtest.Error(t, "corrupt offsets", authtest.ErrorOf(c.tryRestore(f, wish)), "read the offsets of consumer groups in the topics to replace")
		c.broker.Garble("")
		c.after = func(_ call, response any) {
			if a, ok := response.(*core.ReadAnswer); ok {
				a.Batches = [][]byte{{0}}
			}
		}
		authtest.Error(t, "corrupt header", authtest.ErrorOf(c.tryRestore(f, wish)), "read the offsets of consumer groups in the topics to replace")
		c.readMax, c.after = 1, nil
		c.before = func(what call) error { // the search ends although groups keep committing
			if what.verb == "read" && len(c.calls) < 200 {
				c.publish(consumerOffsets+"0", kafkaOffset("late", "other", 0, 1))
			}
			return nil
		}
		c.calls = nil
		c.restore(f, wish)
		expect(t, "reads", len(c.called("read")), 4)
		expect(t, "offsets", c.groups(), "[new jobs/0=1 old jobs/0=-1 workers jobs/0=1]")
	})
}

func pendingKafka(group string) core.Change {
	return (&pending{Offsets: []groupOffset{{Topic: "jobs", Offset: 3}}}).change(kafka, group)
}

func TestRestoreReportsOffsetsThatItCannotApply(t *testing.T) {
	type row struct {
		err     error
		note    string
		pending int
	}
	const discarded = `the offsets of kafka group "workers" were not restored`
	inVirtualTime(t, map[string]row{
		"invalid":     {errRejected, discarded, 0},
		"conflict":    {&core.Error{Kind: core.Conflict}, discarded, 0},
		"not served":  {&core.Error{Kind: core.NotExist, Err: monitor.ErrNotServed}, discarded, 0},
		"unavailable": {errRefused, "these groups are paused", 1},
	}, func(t *testing.T, row row) {
		f, c := populatedBackup(t), newCluster(t)
		c.put(pendingKafka("earlier"))
		c.fail("offsets earlier", 1, errRefused)
		authtest.Error(t, "first restore", authtest.ErrorOf(c.tryRestore(f, Wish{})), "an earlier restore has not yet applied")
		c.fail("offsets workers", 1, row.err)
		if notes := c.restore(f, Wish{}).Notes; len(notes) != 1 || !strings.Contains(notes[0], row.note) {
			t.Errorf("got the notes %q, want %q", notes, row.note)
		}
		expect(t, "offsets", fmt.Sprint(c.groups(), len(c.documents(front.RestorePrefix))), fmt.Sprint("[earlier jobs/0=3 new trades broker-1 0=1] ", row.pending))
	})
}

func TestAnyNodeAppliesPendingOffsets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		var many pending
		for i := range 1001 {
			many.Records = append(many.Records, offsetRecord{Key: []byte("k"), Value: fmt.Append(nil, i)})
		}
		c.put(foreignLock, pendingKafka("a"), pendingKafka("b"), many.change(rocketMQ, ""), doc(front.PendingOffsetsKey("kafka", "corrupt"), "{"))
		c.topic(rocketOffsets)
		c.resume()
		expect(t, "calls while another node has the lock", c.called(""), "[]")
		c.put(core.Change{Key: lockKey})
		synctest.Wait()
		expect(t, "offsets", fmt.Sprint(c.groups(), len(c.called("append")), c.documents(front.RestorePrefix)), "[a jobs/0=3 b jobs/0=3 k=1000] 2 []")
		expect(t, "log", c.log.Messages(), "failed to restore consumer group offsets")

		c.put(core.Change{Stream: rocketOffsets}, many.change(rocketMQ, ""))
		synctest.Wait()
		expect(t, "without the stream", fmt.Sprint(c.documents(front.RestorePrefix), c.log.Messages()), "[]failed to restore consumer group offsets")
	})
}

func TestPendingOffsetsAreRetriedWithBackoff(t *testing.T) {
	type row struct {
		call string
		err  error
		log  string
	}
	const warning = "failed to apply restored consumer offsets; retrying"
	inVirtualTime(t, map[string]row{
		"coordinator": {"offsets", errRefused, warning + ", " + warning},
		"lock":        {"sync", errRefused, warning + ", " + warning},
		"not served":  {"offsets", &core.Error{Kind: core.NotExist, Err: monitor.ErrNotServed}, ""},
	}, func(t *testing.T, row row) {
		c, began := newCluster(t), time.Now()
		c.put(pendingKafka("a"))
		attempts := map[time.Duration]bool{}
		c.before = func(what call) error {
			if attempts[time.Since(began)] = true; what.verb == row.call && time.Since(began) < 30*time.Second {
				return row.err
			}
			return nil
		}
		c.resume()
		time.Sleep(time.Second)
		expect(t, "offsets during the failure", fmt.Sprint(c.groups(), len(c.documents(front.RestorePrefix))), "[] 1")
		time.Sleep(time.Minute)
		expect(t, "offsets", fmt.Sprint(c.groups(), c.documents(front.RestorePrefix)), "[a jobs/0=3] []")
		expect(t, "attempts", slices.Sorted(maps.Keys(attempts)), "[0s 200ms 600ms 1.4s 3s 6.2s 12.6s 22.6s 32.6s]")
		expect(t, "log", c.log.Messages(), row.log)
	})
}

func TestOffsetsOfAnEarlierTopicWithTheSameNameAreNotRestored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.topic(trades)
		c.put(doc("rocket/topic/trades", `{"parts":[{"numbers":[7]}]}`),
			doc("share/rocketmq/view", `{"logs":[{"id":%d,"number":8}]}`, c.topic(jobs)))
		commits := core.Append{Stream: c.topic(rocketOffsets)}
		for key, queue := range map[string]byte{"stale trades b 0": 6, "current trades b 0": 7, "current view shared 8": 8} {
			commits.Records = append(commits.Records, core.Record{Stamp: -1, Key: []byte(rocketOffset(key)), Value: []byte("1"),
				Headers: []core.Header{{Key: queueHeader, Value: []byte{0, 0, 0, queue}}}})
		}
		authtest.Must(0, c.append(commits)[0])
		expect(t, "offsets", restored(t, c.backup(Choice{})).groups(), "[current trades b 0=1 current view shared 8=1]")
	})
}
