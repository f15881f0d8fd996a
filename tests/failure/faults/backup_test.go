//go:build full

package faults

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/internal/backup/archive"
	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/wire"
	"trine/tests/support/nodes"
)

var everyTag = consumer.MessageSelector{Type: consumer.TAG, Expression: "*"}

// shop is what clients of three protocols have in a cluster.
type shop struct {
	mu     sync.Mutex
	orders []string // what was confirmed, in order: AMQP's, which move from queue to queue
	clicks []string // Kafka's
	trades []string // RocketMQ's
}

func (s *shop) add(to *[]string, text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	*to = append(*to, text)
}

// confirmed gives what was confirmed by now.
func (s *shop) confirmed() *shop {
	s.mu.Lock()
	defer s.mu.Unlock()
	return &shop{orders: slices.Clone(s.orders), clicks: slices.Clone(s.clicks), trades: slices.Clone(s.trades)}
}

// TestABackupTakenUnderLoadRestoresIntoOtherClusters of one node, and from there into one of two.
func TestABackupTakenUnderLoadRestoresIntoOtherClusters(t *testing.T) {
	c := dev(t, 3)
	furnish(t, c)
	var s shop
	stop := s.trade(t, c)
	for before := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		if d := s.confirmed(); min(len(d.orders), len(d.clicks), len(d.trades)) > 50 && time.Since(before) > time.Second {
			break
		}
	}
	had := s.confirmed()
	file := filepath.Join(t.TempDir(), "three.trinebackup")
	out, err := nodes.Trine("backup", "create", file, "--http", c.Hosts[1]+":15672")
	stop()
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%s%d orders, %d clicks, %d trades were confirmed before", out, len(had.orders), len(had.clicks), len(had.trades))
	c.Stop()

	c = dev(t, 1)
	damagedBackupsChangeNothing(t, c, file)
	restore(t, c, file)
	had.check(t, c, "seen 3")
	anotherName(t, c, file, had.trades)
	farOffset(t, c)
	firstRelease(t, c)
	second := filepath.Join(t.TempDir(), "one.trinebackup")
	if _, err := nodes.Trine("backup", "create", second, "--http", c.Hosts[0]+":15672"); err != nil {
		t.Fatal(err)
	}
	c.Stop()
	c = dev(t, 2)
	restore(t, c, second)
	had.check(t, c)
	c.Stop()
}

func restore(t *testing.T, c *nodes.Cluster, file string) {
	t.Helper()
	out, err := nodes.Trine("backup", "restore", file, "--http", c.Hosts[len(c.Hosts)-1]+":15672")
	if err != nil {
		t.Fatal(err)
	}
	t.Log(out)
}

// anotherName restores one topic beside what is there.
func anotherName(t *testing.T, c *nodes.Cluster, file string, trades []string) {
	t.Helper()
	one := []string{"backup", "restore", file, "--http", c.Hosts[0] + ":15672", "--topic", "rocketmq/trades"}
	if out, err := nodes.Trine(one...); err == nil || !strings.Contains(out, "rocketmq topic trades") {
		t.Errorf("a topic that is there is replaced: %s", out)
	}
	if _, err := nodes.Trine(append(one, "--as", "past")...); err != nil {
		t.Fatal(err)
	}
	var past nodes.Inbox
	reader := c.RocketConsumer(t, "historians", "past", everyTag, &past, nil)
	await(t, "all trades under another name", func() error { return has(&past, trades...) })
	if err := reader.Shutdown(); err != nil {
		t.Error(err)
	}
}

// farOffset restores a topic whose first messages went long ago, so that those which are left have offsets
// that no count of messages reaches.
func farOffset(t *testing.T, c *nodes.Cluster) {
	t.Helper()
	const at = core.Offset(5_000_000_000)
	var out bytes.Buffer
	w, err := archive.NewWriter(&out, true)
	if err != nil {
		t.Fatal(err)
	}
	put := func(k archive.Kind, fields func(*wire.Coder)) {
		if err := w.Write(k, wire.Append(nil, fields)); err != nil {
			t.Fatal(err)
		}
	}
	var b record.Builder
	b.Reset(0, 0, core.Stamp(time.Now().UnixMilli()))
	b.Add(&core.Record{Stamp: -1, Value: []byte("far")})
	batch := b.Finish()
	record.SetBase(batch, at, 1)
	all := archive.Contents{Documents: 1, Streams: []archive.Held{{Number: 1, Name: "kafka/far/0", Start: at, Next: at + 1, Records: 1}}}
	put(archive.KindBegin, all.Begin.Fields)
	s := archive.Stream{Number: 1, ID: 1, Definition: core.Definition{Name: "kafka/far/0", Policy: core.Majority(3)}}
	put(archive.KindStream, s.Fields)
	put(archive.KindBatches, (&archive.Batches{Stream: 1, Data: batch}).Fields)
	put(archive.KindDocuments, (&archive.Documents{All: []archive.Document{{Key: "kafka/topic/far",
		Value: []byte(`{"version": 1, "id": "00", "partitions": 1}`)}}}).Fields)
	file := filepath.Join(t.TempDir(), "far.trinebackup")
	if err := errors.Join(w.End(wire.Append(nil, all.Fields)), os.WriteFile(file, out.Bytes(), 0o600)); err != nil {
		t.Fatal(err)
	}
	if out, err := nodes.Trine("backup", "restore", file, "--topic", "far", "--http", c.Hosts[0]+":15672"); err != nil {
		t.Fatal(out, err)
	}
	cl := kafka(t, c.Addresses("9092", 0), kgo.ConsumeTopics("far"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	if rs := cl.PollFetches(ctx).Records(); len(rs) != 1 || rs[0].Offset != int64(at) || string(rs[0].Value) != "far" {
		t.Errorf("at offset %d stands %v", at, rs)
	}
}

// firstRelease restores a queue from a backup that the first release with backups took.
func firstRelease(t *testing.T, c *nodes.Cluster) {
	t.Helper()
	out, err := nodes.Trine("backup", "restore", "../../../internal/backup/archive/testdata/version1.trinebackup",
		"--queue", "work", "--http", c.Hosts[0]+":15672")
	if err != nil {
		t.Fatal(out, err)
	}
	ch := channel(t, c.Hosts[0])
	for n := int64(2); n <= 3; n++ {
		d, ok, err := ch.Get("work", true)
		if err != nil || !ok || string(d.Body) != fmt.Sprint("m", n) || fmt.Sprint(d.Headers["n"]) != fmt.Sprint(n) {
			t.Errorf("message %d of an old backup is %q with %v, %v", n, d.Body, d.Headers, err)
		}
	}
}

func damagedBackupsChangeNothing(t *testing.T, c *nodes.Cluster, file string) {
	t.Helper()
	whole, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	flipped := slices.Clone(whole)
	flipped[len(flipped)/2] ^= 1
	for what, b := range map[string][]byte{"a flipped bit": flipped, "a cut end": whole[:len(whole)-100]} {
		bad := filepath.Join(t.TempDir(), "bad.trinebackup")
		if err := os.WriteFile(bad, b, 0o600); err != nil {
			t.Fatal(err)
		}
		if out, err := nodes.Trine("backup", "verify", bad); err == nil {
			t.Errorf("verify does not find %s: %s", what, out)
		}
		if out, err := nodes.Trine("backup", "restore", bad, "--http", c.Hosts[0]+":15672"); err == nil {
			t.Errorf("restore does not find %s: %s", what, out)
		}
		piped := fmt.Sprintf("cat %s | $0 backup restore - --http %s:15672", bad, c.Hosts[0])
		if out, err := nodes.Shell(piped); err == nil {
			t.Errorf("restore from a pipe does not find %s: %s", what, out)
		}
	}
	if s, err := c.Status(1); err != nil || len(s.Streams) > 0 {
		t.Errorf("after damaged backups there are %d streams, %v", len(s.Streams), err)
	}
}

// furnish declares one of everything, with messages that are settled, waiting, dead and delayed.
func furnish(t *testing.T, c *nodes.Cluster) {
	t.Helper()
	ch := channel(t, c.Hosts[0])
	declare := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	queue := func(name string, args amqp.Table) {
		t.Helper()
		_, err := ch.QueueDeclare(name, true, false, false, false, args)
		declare(err)
	}
	declare(ch.ExchangeDeclare("shop", "topic", true, false, false, false, nil))
	declare(ch.ExchangeDeclare("late", "x-delayed-message", true, false, false, false, amqp.Table{"x-delayed-type": "fanout"}))
	queue("new", amqp.Table{"x-queue-type": "quorum"})
	queue("packed", nil)
	queue("events", amqp.Table{"x-queue-type": "stream"})
	queue("dead", nil)
	queue("rejects", amqp.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})
	queue("due", nil)
	declare(ch.QueueBind("new", "order.*", "shop", false, nil))
	declare(ch.QueueBind("due", "", "late", false, nil))
	nodes.Publish(t, ch, "events", lines(0, 20))
	nodes.Publish(t, ch, "rejects", []string{"rejected"})
	nodes.Publish(t, ch, "dead", []string{"settled"})
	get := func(name string) amqp.Delivery {
		t.Helper()
		d, ok, err := ch.Get(name, false)
		if err != nil || !ok {
			t.Fatalf("get from %s: %v, %v", name, ok, err)
		}
		return d
	}
	declare(get("dead").Ack(false))
	declare(get("rejects").Reject(false))
	waiting, err := ch.PublishWithDeferredConfirm("late", "", false, false, amqp.Publishing{Body: []byte("delayed"),
		DeliveryMode: amqp.Persistent, Headers: amqp.Table{"x-delay": 4000}, Type: "reminder", Timestamp: time.Unix(1e9, 0)})
	declare(err)
	if !waiting.Wait() {
		t.Fatal("a delayed message is not confirmed")
	}
	for _, put := range [][2]string{{"users/alice", `{"password": "secret", "tags": "administrator"}`},
		{"permissions/%2F/alice", `{"configure": "^a", "write": ".*", "read": ".*"}`},
		{"policies/%2F/short", `{"pattern": "^events", "definition": {"max-length": 77}, "apply-to": "all"}`}} {
		declare(c.API("PUT", "guest:guest", put[0], put[1], nil))
	}
	cl := kafka(t, c.Addresses("9092", 0))
	topic(t, cl, "clicks", "in-sync")
	topic(t, cl, "read", "majority")
	produce(t, cl, "read", lines(0, 10))
	var at, gone kadm.Offsets
	gone.AddOffset("read", 0, 4, -1)
	_, err = kadm.NewClient(cl).DeleteRecords(t.Context(), gone)
	declare(err)
	at.AddOffset("read", 0, 7, -1)
	_, err = kadm.NewClient(cl).CommitOffsets(t.Context(), "readers", at)
	declare(err)
	c.RocketTopic(t, "trades", 1, 1, 2, 3)
	c.RocketTopic(t, "seen", 1, 3)
	p := c.RocketProducer(t, "before")
	nodes.RocketSend(t, p, nodes.RocketMessages("seen", "seen 1")...)
	consumed := nodes.RocketSend(t, p, nodes.RocketMessages("seen", "seen 2")...)
	var in nodes.Inbox
	pc := c.RocketConsumer(t, "watchers", "seen", everyTag, &in, nil)
	in.Await(t, "seen 1", "seen 2")
	nodes.RocketEnd(t, pc, "seen")
	c.AwaitRocketCommit(t, "watchers", consumed)
	nodes.RocketSend(t, p, nodes.RocketMessages("seen", "seen 3")...)
}

// trade has clients of all protocols write, and one move messages from queue to queue, until stop is called.
func (s *shop) trade(t *testing.T, c *nodes.Cluster) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var all sync.WaitGroup
	loop := func(what string, one func(n int) error) {
		all.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				if err := one(n); err != nil && ctx.Err() == nil {
					t.Errorf("%s %d: %v", what, n, err)
					return
				}
			}
		})
	}
	confirmed := func(ch *amqp.Channel, exchange, key, text string) error {
		d, err := ch.PublishWithDeferredConfirm(exchange, key, true, false, amqp.Publishing{Body: []byte(text),
			DeliveryMode: amqp.Persistent, MessageId: text, Headers: amqp.Table{"text": text}})
		if err == nil && !d.Wait() {
			err = errors.New("it was refused")
		}
		return err
	}
	writer, mover := channel(t, c.Hosts[0]), channel(t, c.Hosts[2])
	for _, ch := range []*amqp.Channel{writer, mover} {
		if err := ch.Confirm(false); err != nil {
			t.Fatal(err)
		}
	}
	loop("order", func(n int) error {
		text := fmt.Sprintf("order %06d", n)
		err := confirmed(writer, "shop", "order.new", text)
		if err == nil {
			s.add(&s.orders, text)
		}
		return err
	})
	moving, err := mover.Consume("new", "", false, false, false, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	loop("move", func(int) error {
		select {
		case <-ctx.Done():
			return nil
		case d := <-moving:
			return errors.Join(confirmed(mover, "", "packed", string(d.Body)), d.Ack(false))
		}
	})
	cl := kafka(t, c.Addresses("9092", 1))
	loop("click", func(n int) error {
		text := fmt.Sprintf("click %06d", n)
		err := cl.ProduceSync(ctx, &kgo.Record{Topic: "clicks", Key: []byte("k"), Value: []byte(text),
			Headers: []kgo.RecordHeader{{Key: "text", Value: []byte(text)}}}).FirstErr()
		if err == nil {
			s.add(&s.clicks, text)
		}
		return err
	})
	p := c.RocketProducer(t, "traders")
	loop("trade", func(n int) error {
		m := primitive.NewMessage("trades", fmt.Appendf(nil, "trade %06d", n))
		m.WithKeys([]string{string(m.Body)})
		r, err := p.SendSync(ctx, m)
		if err == nil && r.Status == primitive.SendOK {
			s.add(&s.trades, string(m.Body))
		}
		return err
	})
	return func() { cancel(); all.Wait() }
}

// check looks whether a restored cluster has all that was confirmed. unseen is what one group had not consumed.
func (s *shop) check(t *testing.T, c *nodes.Cluster, unseen ...string) {
	t.Helper()
	s.checkQueues(t, c)
	for i, text := range everything(t, c.Addresses("9092", 0), "clicks", len(s.clicks))[:len(s.clicks)] {
		if text != s.clicks[i] {
			t.Fatalf("at offset %d of clicks stands %q, not %q", i, text, s.clicks[i])
		}
	}
	adm := kadm.NewClient(kafka(t, c.Addresses("9092", 0)))
	if first, err := adm.ListStartOffsets(t.Context(), "read"); err != nil || first["read"][0].Offset != 4 {
		t.Errorf("a topic of which 4 messages were deleted begins at %+v, %v", first, err)
	}
	if at, err := adm.FetchOffsets(t.Context(), "readers"); err != nil || at["read"][0].At != 7 {
		t.Errorf("the group of Kafka's consumers is at %+v, %v", at, err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	reader := kafka(t, c.Addresses("9092", 0), kgo.ConsumerGroup("readers"), kgo.ConsumeTopics("read"), kgo.DisableAutoCommit())
	defer reader.Close() // the next cluster has the same addresses
	got := reader.PollFetches(ctx)
	if rs := got.Records(); got.Err() != nil || len(rs) == 0 || rs[0].Offset != 7 || string(rs[0].Value) != lines(7, 1)[0] {
		t.Errorf("it goes on with %v, %v", rs, got.Err())
	}
	var trades, seen nodes.Inbox
	checker := c.RocketConsumer(t, fmt.Sprint("checkers-of-", len(c.Hosts)), "trades", everyTag, &trades, nil)
	watcher := c.RocketConsumer(t, "watchers", "seen", everyTag, &seen, nil)
	await(t, "all trades", func() error { return has(&trades, s.trades...) })
	p := c.RocketProducer(t, fmt.Sprint("after-", len(c.Hosts)))
	for _, topic := range []string{"trades", "seen"} {
		await(t, "a route to "+topic, func() error { // the client may have none at its first try, while others here look for one
			_, err := p.SendSync(t.Context(), nodes.RocketMessages(topic, "one more")...)
			return err
		})
	}
	await(t, "another trade", func() error { return has(&trades, "one more") })
	seen.Await(t, append(unseen, "one more")...)
	if err := errors.Join(checker.Shutdown(), watcher.Shutdown(), p.Shutdown()); err != nil {
		t.Error(err)
	}
}

func (s *shop) checkQueues(t *testing.T, c *nodes.Cluster) {
	t.Helper()
	ch := channel(t, c.Hosts[0])
	all := map[string]bool{}
	for _, name := range []string{"new", "packed"} {
		q, err := ch.QueueDeclarePassive(name, true, false, false, false, nil)
		if err != nil {
			t.Fatal(err)
		}
		texts := peek(t, c.Hosts[0], name, q.Messages)
		for _, text := range texts {
			all[text] = true
		}
		if name == "new" && !slices.IsSorted(texts) {
			t.Errorf("the messages of %s are not in order", name)
		}
	}
	for _, text := range s.orders {
		if !all[text] {
			t.Fatalf("%q was confirmed and is in no queue", text)
		}
	}
	await(t, "the delayed message", func() error {
		d, ok, err := ch.Get("due", false)
		if err == nil && !ok {
			err = errors.New("it is not there")
		}
		if err == nil && (string(d.Body) != "delayed" || d.Type != "reminder" || d.Timestamp.Unix() != 1e9) {
			t.Errorf("it is %q of type %q and %v", d.Body, d.Type, d.Timestamp)
		}
		return errors.Join(err, d.Nack(false, true))
	})
	d, _, err := ch.Get("dead", false)
	if deaths, _ := d.Headers["x-death"].([]any); err != nil || string(d.Body) != "rejected" || len(deaths) != 1 {
		t.Errorf("the dead letter is %q with %v, %v", d.Body, d.Headers, err)
	}
	if err := ch.Qos(10, 0, false); err != nil {
		t.Fatal(err)
	}
	events, err := ch.Consume("events", "", false, false, false, false, amqp.Table{"x-stream-offset": 15})
	if err != nil {
		t.Fatal(err)
	}
	if e := <-events; string(e.Body) != lines(15, 1)[0] || e.Headers["x-stream-offset"] != int64(15) {
		t.Errorf("at offset 15 of a stream stands %q at %v", e.Body, e.Headers)
	}
	if err := ch.PublishWithContext(t.Context(), "shop", "order.x", true, false, amqp.Publishing{Body: []byte("order x")}); err != nil {
		t.Fatal(err)
	}
	await(t, "the binding", func() error {
		var q struct{ Messages int }
		err := c.API("GET", "alice:secret", "queues/%2F/new", "", &q)
		if err == nil && q.Messages == 0 {
			err = errors.New("what is published to the exchange does not come")
		}
		return err
	})
	var p struct{ Definition map[string]int }
	if err := c.API("GET", "alice:secret", "policies/%2F/short", "", &p); err != nil || p.Definition["max-length"] != 77 {
		t.Errorf("the policy is %+v, %v", p, err)
	}
	if err := c.API("PUT", "alice:secret", "queues/%2F/other", "{}", nil); err == nil || !strings.Contains(err.Error(), "40") {
		t.Errorf("alice may declare what she could not: %v", err)
	}
}
