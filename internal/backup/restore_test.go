package backup

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/backup/archive"
	"trine/internal/core"
	"trine/internal/front/replicas"
	"trine/internal/service/auth/authtest"
)

func (c *testCluster) names() (all []string) {
	for _, st := range c.Streams().List("") {
		all = append(all, st.Name)
	}
	return all
}

func TestRestoreIsRefusedWithTheReason(t *testing.T) {
	type row struct {
		prepare func(*testCluster)
		wish    Wish
		err     string
	}
	topics := func(n int) func(*testCluster) {
		return func(c *testCluster) {
			for i := range n {
				c.topic(fmt.Sprintf("rocket/%c/broker-1/0", 'a'+i))
				c.topic(fmt.Sprintf("rocket/%c/broker-1/1", 'a'+i))
			}
			c.define(core.Definition{Name: "kafka/z/0"})
			c.topic(consumerOffsets + "0")
			c.topic(staging + "1/kafka/staged/0")
			c.queue("amqp/q/%2F/z", "")
		}
	}
	one := Choice{Topics: []string{"jobs"}}
	inVirtualTime(t, map[string]row{
		"standby": {func(c *testCluster) { c.put(doc(core.ReadOnlyKey, "x")) }, Wish{}, "restore the backup on the primary"},
		"no node": {func(c *testCluster) {
			c.editNodes(func(n *core.NodeInfo) { n.Draining, n.Witness, n.Alive = n.Node == 1, n.Node == 2, n.Node != 3 })
		}, Wish{}, "no node can host new replicas"},
		"not empty":      {topics(1), Wish{}, "the cluster is not empty (found kafka topic z, queue z, rocketmq topic a); restore"},
		"ten objects":    {topics(8), Wish{}, "rocketmq topic h); restore"},
		"eleven objects": {topics(9), Wish{}, "rocketmq topic h and 1 more); restore"},
		"topic exists":   {func(c *testCluster) { c.topic("kafka/jobs/7") }, Wish{Choice: one}, "are not overwritten (found kafka topic jobs); choose"},
		"new name exists": {func(c *testCluster) { c.topic("kafka/copy/0") }, Wish{Choice: one, As: "copy"},
			"are not overwritten (found kafka topic copy); choose"},
		"two for one name": {topics(0), Wish{Choice: Choice{Topics: []string{"*"}}, As: "copy"}, "but 2 are selected: kafka topic jobs, rocketmq topic trades"},
		"no match":         {topics(0), Wish{Choice: Choice{Topics: []string{"mail"}}}, "no matching topic or queue"},
	}, func(t *testing.T, row row) {
		source, c := newCluster(t), newCluster(t)
		source.populate("new", 1)
		source.topic("kafka/jobs/1")
		row.prepare(c)
		before := c.visible() + fmt.Sprint(c.names())
		authtest.Error(t, "restore", authtest.ErrorOf(c.tryRestore(source.backup(Choice{}), row.wish)), row.err)
		expect(t, "cluster", c.visible()+fmt.Sprint(c.names()), before)
	})
}

func TestRestoreReplacesOnlyTheStreamsOfItsTopicsAndQueues(t *testing.T) {
	type row struct {
		wish     Wish
		restored string // the streams that then have the backup's message
		deleted  string
		contents string
	}
	const lite, delayed, retained = "rocket/lite.state/trades", "amqp/d/%2F/late", "amqp/mqtt/retained/%2F/messages"
	inVirtualTime(t, map[string]row{
		"Kafka topic":    {Wish{Choice: Choice{Topics: []string{"jobs"}}, Force: true}, jobs + " kafka/jobs/1", "kafka/jobs/2", "jobs"},
		"RocketMQ topic": {Wish{Choice: Choice{Topics: []string{"trades"}}, Force: true}, lite + " " + trades, "rocket/trades/broker-2/0", "trades"},
		"queue":          {Wish{Choice: Choice{Queues: []string{"mail"}}, Force: true}, mail, "", "mail"},
		"renamed topic":  {Wish{Choice: Choice{Topics: []string{"trades"}}, As: "copy"}, "rocket/copy/broker-1/0 rocket/lite.state/copy", "", "copy"},
		"renamed queue":  {Wish{Choice: Choice{Queues: []string{"mail"}}, As: "copy"}, "amqp/q/%2F/copy", "", "copy"},
		"everything": {Wish{Force: true}, strings.Join([]string{delayed, retained, mail, jobs, "kafka/jobs/1", lite, trades}, " "),
			"kafka/jobs/2 rocket/trades/broker-2/0", "mail jobs trades"},
	}, func(t *testing.T, row row) {
		source, c := newCluster(t), newCluster(t)
		for _, name := range []string{jobs, "kafka/jobs/1", trades, lite, mail, delayed, retained} {
			source.topic(name, "new")
			c.topic(name, "old")
		}
		for _, name := range []string{"kafka/jobs/2", "kafka/jobs2/0", "rocket/trades/broker-2/0", mail + "2", delayed + "2"} {
			c.topic(name, "old")
		}
		before := c.names()
		var contents []string
		for _, s := range c.restore(source.backup(Choice{}), row.wish).Contents {
			contents = append(contents, s.Name)
		}
		expect(t, "contents", contents, "["+row.contents+"]")
		expect(t, "restored", slices.DeleteFunc(c.names(), func(name string) bool { return c.messages(name) != "0 [0:new] 1" }), "["+row.restored+"]")
		expect(t, "deleted", slices.DeleteFunc(before, func(name string) bool { return c.Streams().Lookup(name) != nil }), "["+row.deleted+"]")
	})
}

func TestSettingsThatCouldDropOrRefuseMessagesApplyOnlyWithTheCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source, c := newCluster(t), newCluster(t)
		c.editNodes(func(n *core.NodeInfo) { n.Rack, n.Draining = "a", n.Node == 3 })
		c.s.o.Bucket = true
		keep := core.Keep{MsMax: 1, BytesMax: 2, SegmentBytes: 3, Tier: core.Tiering{Upload: true}}
		queue := core.QueueSettings{TTLMs: 9, LengthMax: 1, DeliveryLimit: 2, ForwardTo: []byte("{}"), Priorities: 3, QueueOptions: core.QueueOptions{TrackReturns: true}}
		strict, zoned := core.InSync(3, 3, core.FlushEach), core.Majority(3)
		zoned.MinZones = 2
		source.define(core.Definition{Name: jobs, Policy: strict, Keep: keep, At: []core.NodeID{3, 2, 1}})
		source.define(core.Definition{Name: "kafka/jobs/1", Policy: strict})
		source.define(core.Definition{Name: "kafka/pair/0", Policy: core.InSync(3, 2, core.FlushEach), At: []core.NodeID{2, 1}})
		source.define(core.Definition{Name: mail, Policy: zoned, Queue: &queue, Labels: []byte(`{"node":3}`)})
		describe := func() string {
			q, topic := c.Streams().List("")[0], c.Streams().List("")[1]
			return fmt.Sprint(topic.Policy, topic.Keep, topic.At, topic.Owner, q.Policy, *q.Queue)
		}
		c.before = func(what call) error {
			if what.verb == "commit" {
				expect(t, "staged", describe(), fmt.Sprint(core.InSync(3, 1, core.FlushEach),
					core.Keep{SegmentBytes: 3, Tier: keep.Tier}, []core.NodeID{1, 2}, c.s.self(), core.Majority(3), core.QueueSettings{TTLMs: -1, DeliveryLimit: -1,
						ForwardTo: queue.ForwardTo, ForwardRetry: true, Priorities: 3, QueueOptions: queue.QueueOptions}))
			}
			return nil
		}
		f := source.backup(Choice{})
		done := c.restore(f, Wish{})
		expect(t, "restored", describe(), fmt.Sprint(strict, keep, []core.NodeID{1, 2}, core.Owner{}, zoned, queue))
		expect(t, "start of the retention", c.Streams().Lookup(jobs).RestoredAt, c.s.stamp())
		expect(t, "labels", string(c.Streams().Lookup(mail).Labels), `{"configured":"restored","node":1}`)
		expectNotes(t, done, "kafka topic jobs requires 3 in-sync replicas, but this cluster has 2 nodes", "queue mail requires 2 zones, but this cluster has 1")

		c.before = nil
		c.editNodes(func(n *core.NodeInfo) { n.Rack, n.Draining = fmt.Sprint(n.Node%2), false })
		expectNotes(t, c.restore(f, Wish{Force: true}))
	})
}

// expectNotes checks the beginning of each note.
func expectNotes(t *testing.T, done *Restored, want ...string) {
	t.Helper()
	if !slices.EqualFunc(done.Notes, want, strings.HasPrefix) {
		t.Errorf("got the notes %q, want %q", done.Notes, want)
	}
}

func TestRestoreNotesMinimumsThatTheClusterCannotMeet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source, c := newCluster(t), newCluster(t)
		source.topic("kafka/plain/0")
		c.restore(source.backup(Choice{}), Wish{})
		policy := core.InSync(4, 4, core.FlushEach)
		policy.MinZones = 2
		for _, name := range []string{jobs, "kafka/jobs/1"} {
			source.define(core.Definition{Name: name, Policy: policy})
		}
		f := source.backup(Choice{})
		expectNotes(t, c.restore(f, Wish{Force: true}), "kafka topic jobs requires 2 zones")
		source.put(core.Change{Stream: jobs, Alter: &core.Alteration{Policy: new(core.InSync(5, 5, core.FlushEach))}})
		expectNotes(t, c.restore(source.backup(Choice{}), Wish{Force: true}), "kafka topic jobs requires 5 in-sync replicas")
	})
}

func TestRestoreNotesDifferentModesAndEndedShares(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source, c := newCluster(t), newCluster(t)
		source.topic(trades)
		for _, name := range []string{"rocket/b/broker-1/0", "rocket/a/broker-1/0", "rocket/a/broker-1/1", "rocket/a/broker-2/0", jobs} {
			source.define(core.Definition{Name: name, Policy: core.Majority(3)})
		}
		source.define(core.Definition{Name: "rocket/queue/broker-1/0", Policy: core.Majority(3), Queue: queueSettings()})
		source.define(core.Definition{Name: "kafka/t/0", Keep: core.Keep{Tier: core.Tiering{Upload: true}}})
		source.define(core.Definition{Name: "kafka/t/1", Keep: core.Keep{Tier: core.Tiering{Upload: true}}})
		source.put(doc("share/rocketmq/restored", "{}"))
		view := func(name string) string { return fmt.Sprintf(`{"logs":[{"name":%q,"id":%d}]}`, name, c.id(name)) }
		c.topic(jobs)
		c.topic("kafka/kept/0")
		c.put(doc("share/rocketmq/ended", "%s", view(jobs)), doc("share/rocketmq/restored", "%s", view(jobs)), doc("share/rocketmq/kept", "%s", view("kafka/kept/0")),
			doc("share/rocketmq/empty", "{}"), doc("share/rocketmq/corrupt", "%s", strings.Replace(view(jobs), "{", `{"one":1,`, 1)),
			doc("rocket/group/broker-1", `{"mode":"dledger"}`))
		source.put(doc("rocket/group/broker-1", `{"mode":"single","flush":true}`))
		const differs = "these topics keep their replication from the backup, which differs from mode single of "
		expectNotes(t, c.restore(source.backup(Choice{}), Wish{Force: true}), "kafka topic jobs is no longer shared with rocketmq as ended,",
			"kafka topic t uses tiered storage", differs+"broker-1: a, b; that mode has fewer replicas", differs+"broker-2: a; that mode has fewer replicas")
	})
}

func TestRestoreAdvisesOnlyConversionsThatKeepAllReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source, c := newCluster(t), newCluster(t)
		for _, broker := range []string{"broker-1", "broker-2", "broker-3"} {
			source.define(core.Definition{Name: "rocket/a/" + broker + "/0", Policy: core.Single(core.FlushLazy)})
		}
		c.define(core.Definition{Name: "rocket/existing/broker-2/0", Policy: core.Majority(3)})
		c.put(doc("rocket/group/broker-1", `{"mode":"sync"}`), doc("rocket/group/broker-2", `{"mode":"sync"}`), doc(replicas.Key, "3"))
		const differs = "these topics keep their replication from the backup, which differs from mode sync of "
		expectNotes(t, c.restore(source.backup(Choice{}), Wish{Force: true}), // broker-3 follows the default, so its topic is converted
			differs+"broker-1: a; to convert them, run trine broker alter broker-1 --mode sync", differs+"broker-2: a; that mode has fewer replicas")
	})
}

func TestDocumentsAreAdaptedToTheCluster(t *testing.T) {
	type docs = map[string]string // an empty value means that the document does not exist
	type row struct {
		backup, existing, meanwhile, want docs
		inUse                             bool // the cluster has a topic
		wish                              Wish
	}
	const producers, topic, view, group = "kafka/producers", "rocket/topic/trades", "share/rocketmq/v", "rocket/group/broker-3"
	const numbered, away = `{"parts":[{"numbers":[%d,%d]}]}`, `{"away":true,"inherits":true,"nodes":[1]}`
	numbers := docs{topic: fmt.Sprintf(numbered, 5, 6), view: `{"logs":[{"id":0,"number":7},{"id":0}]}`, numbersKey: "8", "other": "99"}
	one := Wish{Choice: Choice{Topics: []string{"trades"}}}
	inVirtualTime(t, map[string]row{
		"producer IDs":             {backup: docs{producers: "9"}, want: docs{producers: "9"}},
		"fewer producer IDs":       {backup: docs{producers: "9"}, existing: docs{producers: "8"}, want: docs{producers: "9"}},
		"more producer IDs":        {backup: docs{producers: "9"}, existing: docs{producers: "10"}, want: docs{producers: "10"}},
		"concurrent producer IDs":  {backup: docs{producers: "9"}, meanwhile: docs{producers: "10"}, want: docs{producers: "10"}},
		"concurrent exchange":      {backup: docs{"amqp/x/%2F/x": "new"}, meanwhile: docs{"amqp/x/%2F/x": "old"}, want: docs{"amqp/x/%2F/x": "old"}},
		"numbers are kept":         {backup: numbers, want: numbers},
		"higher numbers are kept":  {backup: numbers, existing: docs{numbersKey: "20"}, want: docs{numbersKey: "20"}},
		"numbers begin at 1":       {backup: numbers, inUse: true, want: docs{topic: fmt.Sprintf(numbered, 1, 2), numbersKey: "4"}},
		"no numbers":               {backup: docs{topic: `{"parts":1}`, view: `{"logs":1}`}, inUse: true, want: docs{topic: `{"parts":1}`, view: `{"logs":1}`, numbersKey: ""}},
		"concurrent numbers":       {backup: numbers, inUse: true, existing: docs{numbersKey: "2"}, meanwhile: docs{numbersKey: "3"}, want: docs{topic: fmt.Sprintf(numbered, 3, 4), view: `{"logs":[{"id":0,"number":5},{"id":0}]}`, numbersKey: "6"}},
		"renamed topic":            {backup: docs{topic: "{}", "other": "x"}, wish: Wish{Choice: one.Choice, As: "copy"}, want: docs{topic: "", "rocket/topic/copy": "{}", "other": ""}},
		"broker without its node":  {want: docs{group: away, "rocket/group/broker-1": ""}},
		"broker without queues":    {backup: docs{"rocket/group/broker-2": "{}", "rocket/group/x": `{"nodes":[3,2]}`}, want: docs{"rocket/group/broker-2": "{}", "rocket/group/x": `{"nodes":[1,2]}`}},
		"broker is replaced":       {existing: docs{group: "{}"}, want: docs{group: away}},
		"broker is kept for topic": {existing: docs{group: "{}"}, wish: one, want: docs{group: "{}"}},
		"broker is added":          {wish: one, want: docs{group: away}},
	}, func(t *testing.T, row row) {
		source, c := newCluster(t), newCluster(t)
		put := func(c *testCluster, all docs) {
			for key, value := range all {
				c.put(doc(key, "%s", value))
			}
		}
		source.topic(trades)
		source.topic("rocket/trades/broker-3/0")
		source.define(core.Definition{Name: "rocket/z/broker-3/0", Policy: core.Majority(3), Queue: queueSettings()})
		put(source, row.backup)
		put(c, row.existing)
		if c.stop(3); row.inUse {
			row.wish.Force = true
			c.topic(jobs)
		}
		c.before = func(what call) error {
			if what.verb == "commit" {
				put(c, row.meanwhile)
				c.before = nil
			}
			return nil
		}
		c.restore(source.backup(Choice{}), row.wish)
		for key, want := range row.want {
			expect(t, key, c.value(key), want)
		}
	})
}

func TestQueuesReturnToTheNodeOfTheirBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const name = "rocket/trades/broker-3/0"
		c := newCluster(t)
		c.topic(name)
		c.define(core.Definition{Name: rocketOffsets, Policy: core.Mirror(2, core.FlushEach), At: []core.NodeID{2, 4}})
		c.publish(rocketOffsets, rocketOffset("g trades broker-3 0=1"))
		c.put(doc("rocket/group/broker-3", `{"away":true,"nodes":[1]}`))
		r := restored(t, c.backup(Choice{}))
		expect(t, "nodes and broker", fmt.Sprint(r.Streams().Lookup(name).At, r.Streams().Lookup(rocketOffsets).At, r.value("rocket/group/broker-3")), "[3] [2 1]{}")
	})
}

func TestBindingsReferToTheExchangesOfTheCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source, c := newCluster(t), newCluster(t)
		queue := source.queue(mail, "")
		for _, exchange := range []string{"", "amq.topic", "existing", "missing"} {
			source.put(doc("amqp/b/%2F/"+exchange+"/q/mail/k", `{"source":%q,"source_revision":1,"stream":%d}`, exchange, queue))
		}
		revision := c.put(doc("amqp/x/%2F/existing", "{}"))
		f, wish := source.backup(Choice{}), Wish{Choice: Choice{Queues: []string{"mail"}}, As: "copy"}
		expectNotes(t, c.restore(f, wish))
		expect(t, "bindings of a renamed queue", c.documents("amqp/b/"), "[]")
		wish.As = ""
		expectNotes(t, c.restore(f, wish), "the binding of queue mail to exchange missing was not restored")
		var got []string
		for _, d := range c.documents("amqp/b/") {
			got = append(got, string(d.Value))
		}
		expect(t, "bindings", got, fmt.Sprintf(`[{"source":"","stream":%d} {"source":"amq.topic","stream":%[1]d} `+
			`{"source":"existing","source_revision":%d,"stream":%[1]d}]`, c.id(mail), revision))
	})
}

func TestMessagesKeepOffsetsThatAreFarApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const far = 3 * core.Offset(math.MaxInt32)
		f := craft(core.Definition{Name: jobs}, archive.Held{Start: 2, Next: 2 * far, Records: 5, Lacks: "reason"}, batchesAt(2, 3), batchesAt(far),
			batchesAt(far+2), batchesAt(far+3))
		c := newCluster(t)
		c.fail("append", 1, errRefused) // meanwhile, the whole archive is read
		done := c.restore(f, Wish{})
		expect(t, "messages", c.messages(jobs), fmt.Sprintf("2 [2:x 3:x %d:x %d:x %d:x] %d", far, far+2, far+3, 2*far))
		expect(t, "batches in the append for the last two blocks", len(c.called("append")[4].arg.([]core.Append)), 3)
		expect(t, "result", fmt.Sprint(done.Messages, done.Lacks), "5 [kafka topic jobs, 0: reason]")
	})
}

func TestCorruptBackupIsNotRestored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, c := populatedBackup(t), newCluster(t)
		f.data = f.data[:len(f.data)-1]
		c.fail("append", -1, errSilent)
		began := time.Now()
		authtest.Error(t, "restore", authtest.ErrorOf(c.tryRestore(f, Wish{})), "backup is truncated")
		expect(t, "streams and duration", fmt.Sprint(c.names(), time.Since(began)), "[] 0s")
	})
}

func TestRestoreFailsIfAStagedStreamIsDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.atCall(3, func() error { c.restart(); return nil })
		authtest.Error(t, "restore", authtest.ErrorOf(c.tryRestore(craft(core.Definition{Name: jobs}, archive.Held{}), Wish{})), jobs+" was deleted during the restore")
		expect(t, "log", c.log.Messages(), "")
	})
}

func TestWritesToAStagedStreamAreRetriedWhileThatCanHelp(t *testing.T) {
	type row struct {
		call  string
		kind  core.Kind
		times int
		err   string
		took  time.Duration
	}
	const patience = time.Minute + retryEvery
	inVirtualTime(t, map[string]row{
		"append without a leader": {"append", core.NoLeader, 5, "", time.Second},
		"append never succeeds":   {"append", core.NoLeader, -1, "failed to write messages to " + mail, patience},
		"append is too large":     {"append", core.TooLarge, 1, "injected", 0},
		"append is fenced":        {"append", core.Fenced, 1, "injected", 0},
		"state without a leader":  {"adopt", core.NoLeader, 5, "", time.Second},
		"state is ahead":          {"adopt", core.OutOfRange, 5, "", time.Second},
		"state is never accepted": {"adopt", core.NoLeader, -1, "injected", patience},
	}, func(t *testing.T, row row) {
		c, began := newCluster(t), time.Now()
		c.fail(row.call, row.times, core.Fail("test", row.kind, "injected"))
		_, err := c.tryRestore(craft(core.Definition{Name: mail, Queue: &core.QueueSettings{TTLMs: 1 << 30}}, archive.Held{Next: 2, Records: 2}, batchesAt(0, 1)), Wish{})
		authtest.Error(t, "restore", err, row.err)
		expect(t, "duration", time.Since(began), row.took)
	})
}

func TestQueueStateIsRestoredForTheMessagesInTheBackup(t *testing.T) {
	type row struct {
		next  core.Offset
		ttl   int64
		rules []core.TTLRule
		want  []core.QueueState
	}
	span := func(from, to core.Offset) core.OffsetRange { return core.OffsetRange{From: from, To: to} }
	const why = int32(core.ForwardOverLength)
	dead := archive.DeadLetters{Stream: 1, Forwards: core.Forwards{
		GivenUp:  []core.CountedRange{{OffsetRange: span(0, 0), Count: why}, {OffsetRange: span(2, 5), Count: why}, {OffsetRange: span(7, 7), Count: why}},
		Progress: []core.ForwardProgress{{OffsetRange: span(2, 5), Progress: []byte("p")}, {OffsetRange: span(7, 7), Progress: []byte("q")}}}}
	all := []core.OffsetRange{span(0, 2)}
	clipped := core.QueueState{Known: 3, Unsettled: all, GivenUp: []core.CountedRange{dead.GivenUp[0], {OffsetRange: span(2, 2), Count: why}},
		Progress: []core.ForwardProgress{{OffsetRange: span(2, 2), Progress: []byte("p")}}}
	withTTLs := func(rules ...core.TTLRule) []core.QueueState {
		return []core.QueueState{clipped, {Known: 3, Delivered: 3, Unsettled: all, TTLRules: rules}}
	}
	changed := []core.TTLRule{{Ms: -1}, {From: 1, Ms: 0}}
	inVirtualTime(t, map[string]row{
		"no messages": {0, 5, nil, nil},
		"no TTL":      {3, -1, nil, withTTLs()},
		"last TTL":    {3, 5, nil, withTTLs(core.TTLRule{Ms: 5})},
		"endless TTL": {3, math.MaxInt64, nil, withTTLs(core.TTLRule{Ms: 1<<40 - 2})},
		"changed TTL": {3, 5, changed, withTTLs(changed...)},
	}, func(t *testing.T, row row) {
		c, queue := newCluster(t), queueSettings()
		queue.TTLMs = row.ttl
		held, blocks := archive.Held{Start: 1, Next: row.next, TTLRules: row.rules}, []block{{archive.KindDeadLetters, dead.Fields}}
		if row.next > 0 {
			held.Records, held.Bytes, blocks = 1, int64(len(newBatch(1, "x"))), append(blocks, batchesAt(1))
		}
		c.restore(craft(core.Definition{Name: mail, Queue: queue}, held, blocks...), Wish{})
		var got []core.QueueState
		for _, what := range c.called("adopt") {
			got = append(got, what.arg.(core.Adoption).State)
		}
		expect(t, "states", got, row.want)
		expect(t, "trims", c.called("trim"), "[]")
	})
}

func TestBackupRecordsTheStateOfAQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, rules := newCluster(t), []core.TTLRule{{From: 1, Ms: 5}}
		c.queue(mail, "d")
		c.define(core.Definition{Name: mail + "-without-target", Queue: &core.QueueSettings{TTLMs: -1}}, "x")
		c.after = func(_ call, response any) {
			if s, ok := response.(*core.Survey); ok {
				s.TTLRules = rules
			}
		}
		expect(t, "TTLs", c.backup(Choice{}).Streams[0].TTLRules, rules)
		expect(t, "surveys of a queue without a target", len(c.called("survey "+mail+"-")), 2)
		expect(t, "surveys of a queue with a target", len(c.called("survey"))-2, 3)
		surveys := 0
		c.before = func(what call) error {
			if what.String() == "survey "+mail {
				if surveys++; surveys == 3 {
					return errRefused
				}
			}
			return nil
		}
		r := restored(t, c.backup(Choice{}))
		expect(t, "without the dead letters", fmt.Sprint(r.messages(mail), r.survey(mail).GivenUp), "0 [0:d] 1[]")
		expect(t, "log", c.log.Messages(), "failed to back up the state of dead letters; they will be restored as ready messages")
	})
}

func TestManyStreamsAreStagedAndRemovedInSeveralChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source, c := newCluster(t), newCluster(t)
		var definitions []core.Change
		for i := range definesMost + 1 {
			definitions = append(definitions, core.Change{Define: &core.Definition{Name: fmt.Sprint("kafka/__internal/", i),
				Policy: core.Single(core.FlushEach), At: []core.NodeID{1}}})
		}
		source.put(definitions...)
		f := source.backup(Choice{})
		c.fail("commit", 1, errRefused)
		authtest.Error(t, "restore", authtest.ErrorOf(c.tryRestore(f, Wish{})), "nothing was restored")
		expect(t, "streams and log", fmt.Sprint(c.names(), c.log.Messages()), "[]")
		c.before = func(what call) error {
			if cs, ok := what.arg.([]core.Change); ok && cs[0].Define == nil {
				return errRefused
			}
			return nil
		}
		authtest.Error(t, "restore", authtest.ErrorOf(c.tryRestore(f, Wish{})), "nothing was restored")
		expect(t, "log", c.log.Messages(), "failed to clean up after an incomplete restore; its data will be removed when this node stops")
	})
}

func TestRestoreChangesNoMoreThanItMust(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source, c := newCluster(t), newCluster(t)
		source.topic(jobs, "a")
		source.define(core.Definition{Name: "kafka/jobs/1", Policy: core.Majority(3)})
		source.queue(mail, "s")
		source.queue(mail+"2", "s s")
		source.put(doc("kafka/producers", "9"))
		revision := c.put(doc("kafka/producers", "9"))
		c.restore(source.backup(Choice{}), Wish{})
		expect(t, "ends of the queues", c.messages(mail)+", "+c.messages(mail+"2"), "0 [] 1, 0 [] 2")
		expect(t, "revision of an equal document", c.documents("kafka/producers")[0].Revision, revision)
		expect(t, "calls after the messages", slices.DeleteFunc(c.called(""), func(what call) bool { return what.verb == "append" || what.verb == "put" }),
			"[sync sync sync sync commit "+lockKey+" sync]")
		changes := c.called("commit")[0].arg.([]core.Change)
		expect(t, "changes", len(changes), 1+4)
		for _, change := range changes[1:] {
			expect(t, "new policy of "+change.To, change.Alter.Policy, "<nil>")
		}
	})
}
