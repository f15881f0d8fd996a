package clienttest

import (
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/interop/sharing"
	amqp "trine/internal/protocol/rabbitmq/amqp091"
)

// kafkas makes a topic of Kafka's and lets AMQP's clients use it.
func (h *house) kafkas(topic string, partitions int) {
	h.t.Helper()
	for i := range partitions {
		await(h.t, func(done func(error)) {
			h.broker.Streams().Define(core.Definition{Name: fmt.Sprint("kafka/", topic, "/", i),
				Policy: core.Single(core.FlushLazy)}, func(_ *core.Stream, err error) { done(err) })
		})
	}
	await(h.t, func(done func(error)) {
		sharing.Open(h.broker, slog.Default()).Share("kafka", topic, []sharing.Wish{{With: "amqp"}}, done)
	})
}

func (h *house) unshare(topic string) {
	h.t.Helper()
	await(h.t, func(done func(error)) {
		sharing.Open(h.broker, slog.Default()).Unshare("kafka", topic, nil, done)
	})
}

func await(t *testing.T, ask func(done func(error))) {
	t.Helper()
	told := make(chan error, 1)
	ask(func(err error) { told <- err })
	ok(t, receive(t, told))
}

// produce appends a batch as Kafka's clients send them.
func (h *house) produce(stream string, codec record.Codec, rs ...core.Record) {
	h.t.Helper()
	var b record.Builder
	b.Reset(0, 0, 1)
	for i := range rs {
		b.Add(&rs[i])
	}
	batch, err := record.Recompress(b.Finish(), codec)
	ok(h.t, err)
	told := make(appended, 1)
	h.broker.Log().Append([]core.Append{{Stream: h.broker.Streams().Lookup(stream).ID, Ack: core.AckCommit, Batch: batch,
		To: told}})
	ok(h.t, receive(h.t, told))
}

type appended chan error

func (a appended) Appended(_ uint64, _ core.Appended, err error) { a <- err }

// TestWhatIsSharedNoLongerIsReadNoLonger: also not by who was reading already.
func TestWhatIsSharedNoLongerIsReadNoLonger(t *testing.T) {
	h := newHouse(t, amqp.Options{})
	h.kafkas("k", 1)
	ch := h.channel()
	told := ch.NotifyCancel(make(chan string, 1))
	ok(t, ch.Qos(10, 0, false))
	ds, err := ch.Consume("k", "mine", false, false, false, false, table{"x-stream-offset": "first"})
	ok(t, err)
	h.produce("kafka/k/0", record.None, core.Record{Value: []byte("while it is shared")})
	if d := receive(t, ds); string(d.Body) != "while it is shared" {
		t.Fatalf("%s", d.Body)
	}
	h.unshare("k")
	if tag := receive(t, told); tag != "mine" {
		t.Error(tag)
	}
	h.produce("kafka/k/0", record.None, core.Record{Value: []byte("afterwards")})
	for d := range ds {
		t.Errorf("%q comes to who may not read it any more", d.Body)
	}
}

// TestHeadersOfKafkasClientsAreNothingElse: one that has the name under which AMQP's own properties stand is a
// header like others, whatever bytes it has.
func TestHeadersOfKafkasClientsAreNothingElse(t *testing.T) {
	h := newHouse(t, amqp.Options{})
	h.kafkas("k", 1)
	header := func(v string) core.Record {
		return core.Record{Value: []byte(v), Headers: []core.Header{{Key: "amqp", Value: []byte(v)}}}
	}
	user := "\x01\x00\x00\x00\x10\x05admin" // a letter without exchange and key, with the property user_id
	h.produce("kafka/k/0", record.None, header("plain"), header("\x01\x00\x00\xff\xff\xff"), header(user), header("last"))
	ds := readStream(t, h.channel(), "k", 10, "first")
	for _, want := range []string{"plain", "\x01\x00\x00\xff\xff\xff", user, "last"} {
		d := receive(t, ds)
		if string(d.Body) != want || d.Headers["amqp"] != want || d.UserId != "" {
			t.Errorf("%q came with %q, of the user %q", d.Body, d.Headers["amqp"], d.UserId)
		}
	}
}

// TestALargeBatchOfKafkasIsReadWhole: a few bytes may unpack to any number.
func TestALargeBatchOfKafkasIsReadWhole(t *testing.T) {
	h := newHouse(t, amqp.Options{})
	h.kafkas("k", 1)
	rs := make([]core.Record, 40)
	for i := range rs {
		rs[i].Value = make([]byte, 1<<20)
		rs[i].Value[0] = byte(i)
	}
	h.produce("kafka/k/0", record.Zstd, rs...)
	h.produce("kafka/k/0", record.Zstd, core.Record{Value: []byte("last")})
	ds := readStream(t, h.channel(), "k", 3, "first")
	for i := range rs {
		d := receive(t, ds)
		if len(d.Body) != 1<<20 || d.Body[0] != byte(i) || d.Headers["x-stream-offset"] != int64(i) {
			t.Fatalf("%d bytes at %v, not those at %d", len(d.Body), d.Headers["x-stream-offset"], i)
		}
		ok(t, d.Ack(false))
	}
	if d := receive(t, ds); string(d.Body) != "last" {
		t.Fatalf("%.9q", d.Body)
	}
}

// TestWhatIsBoundToAnothersTopicComesThere: an exchange of AMQP's own may give to it and take from it, on nodes that
// begin later too, and no longer than it is shared.
func TestWhatIsBoundToAnothersTopicComesThere(t *testing.T) {
	h := newHouse(t, amqp.Options{})
	h.kafkas("k", 3)
	var mu sync.Mutex
	bindings := map[string]bool{}
	h.broker.Cluster().Watch("amqp/b/", func(ds []core.Document) {
		mu.Lock()
		defer mu.Unlock()
		for _, d := range ds {
			if bindings[d.Key] = true; d.Value == nil {
				delete(bindings, d.Key)
			}
		}
	})
	conn := h.dial()
	defer conn.Close() // The second front end closes the broker, after which closing this would wait for a timeout.
	ch := open(t, conn)
	exchange(t, ch, "shop", "topic", nil)
	declare(t, ch, "own", nil)
	ok(t, ch.ExchangeBind("k", "#", "shop", false, nil))
	ok(t, ch.QueueBind("own", "order", "k", false, nil))
	later := houseOver(t, h.broker, amqp.Options{}).channel()
	for _, ch := range []*amqp091.Channel{ch, later} {
		ok(t, ch.Confirm(false))
		send(t, ch, "shop", "order", amqp091.Publishing{Body: []byte("one")})
		if d := mustGet(t, ch, "own"); string(d.Body) != "one" {
			t.Fatal(string(d.Body))
		}
		ok(t, ch.Ack(1, true))
	}
	n := int64(0)
	for i := range 3 {
		n += int64(count(t, ch, fmt.Sprint("k-", i)))
	}
	if n != 2 {
		t.Errorf("%d of 2 messages are in the topic", n)
	}
	h.unshare("k")
	for end := time.Now().Add(30 * time.Second); ; time.Sleep(time.Millisecond) {
		mu.Lock()
		left := fmt.Sprint(bindings)
		mu.Unlock()
		if left == "map[]" {
			break
		}
		if time.Now().After(end) {
			t.Fatalf("these bindings stay: %s", left)
		}
	}
	for _, ch := range []*amqp091.Channel{ch, later} {
		returned := ch.NotifyReturn(make(chan amqp091.Return, 1))
		ok(t, ch.Publish("shop", "order", true, false, amqp091.Publishing{Body: []byte("two")}))
		if r := receive(t, returned); string(r.Body) != "two" {
			t.Fatal(string(r.Body))
		}
	}
}
