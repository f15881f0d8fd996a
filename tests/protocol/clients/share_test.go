package clients

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/internal/rocketclient"
	"trine/tests/support/nodes"
)

// when is the time that writers give their messages, where their protocol lets them.
var when = time.UnixMilli(1767323045123).UTC()

// TestEveryProtocolReadsWhatTheOthersWrote has a client of each protocol write into one stream
// and one of each read it: the stream being Kafka's, AMQP's and RocketMQ's in turn. What they
// are to see is in docs/reference/CONVERSION.md, word for word.
func TestEveryProtocolReadsWhatTheOthersWrote(t *testing.T) {
	want := conversions(t)
	for _, owner := range []string{"kafka", "amqp", "rocketmq"} {
		t.Run(owner, func(t *testing.T) {
			name := "shared-by-" + owner
			parts := makeShared(t, owner, name)
			// A record with the timestamp when has already exceeded the default retention.
			if forever := map[string]string{"kafka": "retention.ms=-1", "rocketmq": "reserve.time=1000000"}[owner]; forever != "" {
				nodes.Must(nodes.Trine("topic", "alter", name, "--protocol", owner, "--setting", forever, "--http", hosts[0]+":15672"))(t)
			}
			writeKafka(t, name)
			writeAMQP(t, name, parts)
			writeRocket(t, name)
			for reader, read := range map[string]func(*testing.T, string, int) map[string][]string{
				"Kafka": readKafka, "Kafka in a share group": readKafkaShared, "AMQP": readAMQP, "RocketMQ": readRocket} {
				got := read(t, name, parts)
				for _, writer := range []string{"Kafka", "AMQP", "RocketMQ"} {
					have := got["from "+writer]
					slices.Sort(have)
					if w := want[writer+" "+strings.Fields(reader)[0]]; !slices.Equal(have, w) {
						t.Errorf("%s's client reads what %s's wrote as\n\t%s\nnot as\n\t%s", reader, writer,
							strings.Join(have, "\n\t"), strings.Join(w, "\n\t"))
					}
				}
			}
		})
	}
}

// conversions reads the tables of docs/reference/CONVERSION.md: by writer and reader, what is read.
func conversions(t *testing.T) map[string][]string {
	b, err := os.ReadFile("../../../docs/reference/CONVERSION.md")
	if err != nil {
		t.Fatal(err)
	}
	all := map[string][]string{}
	var readers []string
	writer := ""
	code := regexp.MustCompile("`([^`]+)`")
	for line := range strings.Lines(string(b)) {
		cells := strings.Split(strings.Trim(strings.TrimSpace(line), "|"), "|")
		if w, ok := strings.CutSuffix(strings.TrimSpace(cells[0]), " writes"); ok && len(cells) == 4 {
			writer, readers = w, cells[1:]
			continue
		}
		if len(cells) != 4 || writer == "" {
			writer = ""
			continue
		}
		for i, c := range cells[1:] {
			reader := strings.TrimSuffix(strings.TrimSpace(readers[i]), " reads")
			for _, m := range code.FindAllStringSubmatch(c, -1) {
				all[writer+" "+reader] = append(all[writer+" "+reader], m[1])
			}
		}
	}
	for _, lines := range all {
		slices.Sort(lines)
	}
	if len(all) != 9 {
		t.Fatalf("the page has %d of 9 tables' columns", len(all))
	}
	return all
}

// makeShared makes a topic or stream queue and shares it with the other two.
func makeShared(t *testing.T, owner, name string) (parts int) {
	t.Helper()
	with := map[string]string{"kafka": "amqp,rocketmq", "amqp": "kafka,rocketmq", "rocketmq": "amqp,kafka"}[owner]
	parts = 1
	switch owner {
	case "kafka":
		parts = 3
		createTopic(t, name, "in-sync")
	case "amqp":
		if _, err := dial(t, hosts[0]).QueueDeclare(name, true, false, false, false,
			amqp.Table{"x-queue-type": "stream"}); err != nil {
			t.Fatal(err)
		}
	case "rocketmq":
		parts = 2
		rocket().RocketTopic(t, name, 1, 1, 2)
	}
	out, err := nodes.Trine("stream", "share", owner+"/"+name, "--with", with, "--http", hosts[1]+":15672")
	if err != nil {
		t.Fatal(err)
	}
	if n := strings.Count(out, owner+"/"+name); n != 2 {
		t.Fatalf("shared twice, it says\n%s", out)
	}
	return parts
}

func kafkaClient(t *testing.T, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(strings.Split(addresses("9092", 1), ",")...))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return cl
}

func writeKafka(t *testing.T, topic string) {
	t.Helper()
	cl := kafkaClient(t, kgo.ProducerBatchCompression(kgo.ZstdCompression()))
	r := &kgo.Record{Topic: topic, Key: []byte("k1"), Value: []byte("from Kafka"), Timestamp: when,
		Headers: []kgo.RecordHeader{{Key: "traceparent", Value: []byte("00-ab-cd-01")}, {Key: "message_id", Value: []byte("m1")},
			{Key: "content-type", Value: []byte("text/plain")}, {Key: "stop", Value: []byte("a")}, {Key: "stop", Value: []byte("b")},
			{Key: "raw", Value: []byte{0xff, 1}}, {Key: "nothing"}}}
	if err := cl.ProduceSync(t.Context(), r).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

func writeAMQP(t *testing.T, name string, parts int) {
	t.Helper()
	ch := dial(t, hosts[1])
	if err := ch.Confirm(false); err != nil {
		t.Fatal(err)
	}
	const exchange = "shop"
	if err := ch.ExchangeDeclare(exchange, "topic", true, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	bind := func() error { return ch.QueueBind(name, "order.#", exchange, false, nil) }
	if parts > 1 {
		bind = func() error { return ch.ExchangeBind(name, "order.#", exchange, false, nil) }
	}
	if err := bind(); err != nil {
		t.Fatal(err)
	}
	c, err := ch.PublishWithDeferredConfirm(exchange, "order.created", true, false, amqp.Publishing{
		Body: []byte("from AMQP"), ContentType: "text/plain", ContentEncoding: "utf-8", CorrelationId: "c1", ReplyTo: "answers",
		MessageId: "m1", Type: "order", AppId: "shop", UserId: "guest", Priority: 5, Expiration: "60000",
		DeliveryMode: amqp.Persistent, Timestamp: when,
		Headers: amqp.Table{"traceparent": "00-ab-cd-01", "number": int32(42), "yes": true, "half": 0.5, "day": when,
			"list": []any{"a", int64(1)}, "table": amqp.Table{"a": "b"}, "nothing": nil}})
	if err != nil || !c.Wait() {
		t.Fatalf("publish: %v", err)
	}
	if err := ch.ExchangeDelete(exchange, false, false); err != nil { // the next stream has one of that name
		t.Fatal(err)
	}
}

func writeRocket(t *testing.T, topic string) {
	t.Helper()
	m := primitive.NewMessage(topic, []byte("from RocketMQ")).WithTag("new").WithKeys([]string{"k1", "k2"})
	m.WithProperty("traceparent", "00-ab-cd-01")
	nodes.RocketSend(t, rocket().RocketProducer(t, "p-"+topic), m)
}

// readKafka reads all partitions and gives what stands in each record, by its value.
func readKafka(t *testing.T, topic string, parts int) map[string][]string {
	t.Helper()
	cl := kafkaClient(t, kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if d, err := kadm.NewClient(cl).ListTopics(t.Context(), topic); err != nil || len(d[topic].Partitions) != parts {
		t.Fatalf("the topic has %d partitions, %v", len(d[topic].Partitions), err)
	}
	return polled(t, cl)
}

func readKafkaShared(t *testing.T, topic string, _ int) map[string][]string {
	t.Helper()
	group := "share-" + topic
	sharedFromTheStart(t, kafkaClient(t), group)
	return polled(t, kafkaClient(t, kgo.ShareGroup(group), kgo.ConsumeTopics(topic)))
}

// polled gives what three records that a client is given have beside their text.
func polled(t *testing.T, cl *kgo.Client) map[string][]string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 45*time.Second)
	defer cancel()
	all := map[string][]string{}
	for len(all) < 3 {
		f := cl.PollFetches(ctx)
		if err := f.Err(); err != nil {
			t.Fatalf("after %d records: %v", len(all), err)
		}
		f.EachRecord(func(r *kgo.Record) {
			said := []string{"key: " + string(r.Key), "timestamp: " + stamped(r.Timestamp)}
			for _, h := range r.Headers {
				v := printable(string(h.Value))
				switch {
				case h.Value == nil:
					v = "null"
				case h.Key == "UNIQ_KEY":
					v = "ID"
				}
				said = append(said, "header "+h.Key+": "+v)
			}
			all[string(r.Value)] = said
		})
	}
	return all
}

// stamped gives a time that a writer said, or that it is now.
func stamped(at time.Time) string {
	if time.Since(at).Abs() < time.Hour {
		return "now"
	}
	return at.UTC().Format("2006-01-02 15:04:05.999")
}

func printable(s string) string {
	if strings.ToValidUTF8(s, "") != s {
		return fmt.Sprintf("% x", s)
	}
	return s
}

func readAMQP(t *testing.T, name string, parts int) map[string][]string {
	t.Helper()
	ch := dial(t, hosts[2])
	if err := ch.Qos(10, 0, false); err != nil {
		t.Fatal(err)
	}
	queues := []string{name}
	if parts > 1 {
		queues = nil
		for i := range parts {
			queues = append(queues, fmt.Sprint(name, "-", i))
		}
	}
	in := make(chan amqp.Delivery)
	for _, q := range queues {
		ds, err := ch.Consume(q, "", false, false, false, false, amqp.Table{"x-stream-offset": "first"})
		if err != nil {
			t.Fatal(err)
		}
		go func() { // ends with the connection
			for d := range ds {
				in <- d
			}
		}()
	}
	all := map[string][]string{}
	for len(all) < 3 {
		select {
		case d := <-in:
			all[string(d.Body)] = delivered(&d)
			d.Ack(false)
		case <-time.After(45 * time.Second):
			t.Fatalf("%d messages came", len(all))
		}
	}
	return all
}

func delivered(d *amqp.Delivery) (said []string) {
	for _, p := range []struct{ name, value string }{{"exchange", d.Exchange},
		{"content_type", d.ContentType}, {"content_encoding", d.ContentEncoding}, {"correlation_id", d.CorrelationId},
		{"reply_to", d.ReplyTo}, {"message_id", d.MessageId}, {"type", d.Type}, {"app_id", d.AppId}, {"user_id", d.UserId},
		{"expiration", d.Expiration}} {
		if p.value != "" {
			said = append(said, p.name+": "+p.value)
		}
	}
	if d.Exchange != "" {
		said = append(said, "routing key: "+d.RoutingKey)
	}
	if d.Priority != 0 {
		said = append(said, fmt.Sprint("priority: ", d.Priority))
	}
	said = append(said, "timestamp: "+stamped(d.Timestamp))
	for k, v := range d.Headers {
		text := fmt.Sprintf("%v (%s)", v, strings.NewReplacer("[]interface {}", "array", "amqp091.Table", "table").Replace(
			fmt.Sprintf("%T", v)))
		switch v := v.(type) {
		case string:
			text = printable(v)
		case time.Time:
			text = stamped(v) + " (time)"
		case nil:
			text = "null"
		}
		switch k {
		case "x-stream-offset":
			continue
		case "UNIQ_KEY":
			text = "ID"
		case "timestamp_in_ms":
			text = stamped(time.UnixMilli(v.(int64)))
		}
		said = append(said, "header "+k+": "+text)
	}
	return said
}

func readRocket(t *testing.T, topic string, _ int) map[string][]string {
	t.Helper()
	g := &nodes.Inbox{}
	rocket().RocketConsumer(t, "c-"+topic, topic, consumer.MessageSelector{Type: consumer.TAG, Expression: "*"}, g, nil)
	g.Await(t, "from Kafka", "from AMQP", "from RocketMQ")
	all := map[string][]string{}
	for _, m := range g.Messages() {
		said := []string{"born: " + stamped(time.UnixMilli(m.BornTimestamp))}
		for k, v := range m.GetProperties() {
			switch k {
			case "MSG_REGION", "TRACE_ON", "CLUSTER", "MIN_OFFSET", "MAX_OFFSET", "CONSUME_START_TIME", "WAIT":
				continue // of every message, whoever wrote it
			case "UNIQ_KEY":
				v = "ID"
			case "nothing":
				v = "empty" + v
			}
			said = append(said, "property "+k+": "+v)
		}
		all[string(m.Body)] = said
	}
	return all
}

// TestRocketmqClientGoUsesAnothersTopic uses topics of Kafka's in the ways of RocketMQ: what waits, is
// tried again or depends on a transaction goes by RocketMQ's own topics, and comes back.
func TestRocketmqClientGoUsesAnothersTopic(t *testing.T) {
	for _, step := range []struct {
		name string
		run  func(t *testing.T, topic string)
	}{
		{"normal", goNormal}, {"batch", goBatch}, {"ordered", goOrdered}, {"delayed", goDelayed},
		{"transaction", goTransaction}, {"tags", goTags}, {"sql", goSQL}, {"broadcast", goBroadcast},
		{"retry-to-dead-letter", goRetry},
	} {
		t.Run(step.name, func(t *testing.T) {
			t.Parallel() // they wait more than they work
			topic := "kafkas-" + step.name
			createTopic(t, topic, "in-sync")
			if _, err := nodes.Trine("stream", "share", "kafka/"+topic, "--with", "rocketmq", "--http", hosts[0]+":15672"); err != nil {
				t.Fatal(err)
			}
			step.run(t, topic)
		})
	}
}

// TestASharedTopicIsItsOwners: the others can neither change nor delete what Kafka's clients made; they see what those
// change of it, and that it is gone.
func TestASharedTopicIsItsOwners(t *testing.T) {
	const topic = "owned"
	createTopic(t, topic, "majority")
	admin := kadm.NewClient(kafkaClient(t))
	trine := func(args ...string) {
		t.Helper()
		if out, err := nodes.Trine(append([]string{"stream"}, append(args, "--http", hosts[2]+":15672")...)...); err != nil {
			t.Fatal(out, err)
		}
	}
	trine("share", "kafka/"+topic, "--with", "amqp,rocketmq")
	refused := func(what string, err error, code int) {
		t.Helper()
		var e *amqp.Error
		if !errors.As(err, &e) || e.Code != code {
			t.Errorf("%s: %v, not %d", what, err, code)
		}
	}
	queue := topic + "-0"
	_, err := dial(t, hosts[0]).QueueDelete(queue, false, false, false)
	refused("delete its queue", err, amqp.AccessRefused)
	refused("delete its exchange", dial(t, hosts[0]).ExchangeDelete(topic, false, false), amqp.AccessRefused)
	_, err = dial(t, hosts[0]).QueueDeclare(queue, true, false, false, false, nil)
	refused("declare a classic queue", err, amqp.PreconditionFailed)
	if _, err := dial(t, hosts[0]).QueueDeclare(queue, true, false, false, false,
		amqp.Table{"x-queue-type": "stream", "x-max-age": "1h"}); err != nil {
		t.Errorf("declare a stream: %v", err)
	}
	for code, fields := range map[int]map[string]string{215: {"topic": topic}, rocketclient.CreateTopic: {"topic": topic,
		"defaultTopic": "TBW102", "readQueueNums": "9", "writeQueueNums": "9", "perm": "6", "topicFilterType": "SINGLE_TAG",
		"topicSysFlag": "0", "order": "false"}} {
		_, err := rocketclient.Call(t.Context(), hosts[0]+":10911", code, fields, "")
		if err == nil || !strings.Contains(err.Error(), "code 16") {
			t.Errorf("request %d of RocketMQ's: %v", code, err)
		}
	}

	if _, err := admin.CreatePartitions(t.Context(), 1, topic); err != nil {
		t.Fatal(err)
	}
	eventually(t, func() error {
		c, err := dial(t, hosts[1]).QueueDeclarePassive(topic+"-3", true, false, false, false, nil)
		if err == nil && c.Messages != 0 {
			err = fmt.Errorf("%d messages", c.Messages)
		}
		return err
	})
	if _, err := admin.DeleteTopic(t.Context(), topic); err != nil {
		t.Fatal(err)
	}
	eventually(t, func() error {
		_, err := dial(t, hosts[1]).QueueDeclarePassive(queue, true, false, false, false, nil)
		if err == nil {
			return errors.New("the queue is there still")
		}
		out, err := nodes.Trine("stream", "shared", "--http", hosts[0]+":15672")
		if err == nil && strings.Contains(out, "kafka/"+topic+" ") {
			return errors.New(out)
		}
		return err
	})

	if _, err := dial(t, hosts[0]).QueueDeclare(topic, true, false, false, false, amqp.Table{"x-queue-type": "stream"}); err != nil {
		t.Fatal(err)
	}
	trine("share", "amqp/"+topic, "--with", "kafka")
	for what, answer := range map[string]func() error{
		"delete": func() error {
			r, err := admin.DeleteTopics(t.Context(), topic)
			return errors.Join(err, r[topic].Err)
		},
		"add partitions": func() error {
			r, err := admin.CreatePartitions(t.Context(), 1, topic)
			return errors.Join(err, r[topic].Err)
		},
		"alter": func() error {
			r, err := admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "retention.ms", Value: kadm.StringPtr("1000")}}, topic)
			return errors.Join(err, r[0].Err)
		}} {
		if err := answer(); !errors.Is(err, kerr.PolicyViolation) {
			t.Errorf("Kafka's client may %s what is AMQP's: %v", what, err)
		}
	}
	trine("unshare", "amqp/"+topic)
	eventually(t, func() error {
		d, err := admin.ListTopics(t.Context(), topic)
		if err == nil && d[topic].Err == nil {
			err = errors.New("the topic is there still")
		}
		return err
	})
}

var eventually = nodes.Poller{Timeout: 45 * time.Second, Interval: 50 * time.Millisecond}.Eventually
