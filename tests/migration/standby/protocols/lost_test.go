//go:build full

package protocols

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/standby/driver"
	"trine/tests/migration/standby/site"
	"trine/tests/support/nodes"
)

// incident is the loss of the site east. Each function returns when the incident has reached that stage.
type incident struct {
	east, west *site.Site
	name       string

	cut      func() // the standby has copied everything so far, and copies nothing more
	promoted func() // east is down
	rejoined func()
}

var losses = map[string]func(*testing.T, *incident){
	"deleted-queue":    lossOfDeletedQueue,
	"routing-key":      lossWithRoutingKey,
	"expiring":         lossOfExpiringMessages,
	"delayed-exchange": lossInDelayedExchange,
	"transactions":     lossOfTransactions,
	"compacted":        lossInCompactedTopic,
	"trimmed":          lossOfTrimmedRecords,
	"delayed":          lossOfDelayedMessages,
	"half":             lossOfHalfMessages,
}

// shortLife is the TTL, delay or retention time of what must become due while east is down.
const shortLife = 15 * time.Second

func TestLostMessagesAreListedExactlyAndCanBePublishedAgain(t *testing.T) {
	east, west := site.Start(t, site.Options{Nodes: 1}), site.Start(t, site.Options{Nodes: 1})
	west.Follow(t, east)
	var cutAt time.Time
	stages := []func(){
		func() {
			west.AwaitCopied(t)
			west.AwaitCopied(t) // the second round applies the state that the first one has polled
			west.Run(t, "link", "pause", site.Link)
			cutAt = time.Now()
		},
		func() {
			east.Kill()
			if t.Logf("east was lost %v after the cut", time.Since(cutAt)); time.Since(cutAt) > shortLife {
				t.Fatalf("the messages took longer than %v to send", shortLife)
			}
			cutAt = time.Now()
			west.Run(t, "link", "promote", site.Link, "--yes", "--force")
		},
		func() {
			time.Sleep(time.Until(cutAt.Add(shortLife)))
			east.Restart(t)
			east.AwaitPhase(t, "fenced")
			east.Run(t, "link", "rejoin", site.Link, "--yes")
			east.AwaitCopied(t)
			t.Log(east.Run(t, "link", "lost"))
		},
	}
	runStages(t, stages, func(t *testing.T, name string, next func()) {
		losses[name](t, &incident{east, west, name, next, next, next})
	})
	for _, m := range listLost(t, east) {
		if owner, _, _ := strings.Cut(m.Name, "_"); losses[owner] == nil {
			t.Errorf("%s is listed, but no client has sent to it", m.Description)
		}
	}
	east.Run(t, "link", "lost", "discard", "--all", "--yes")
	if streams := east.Run(t, "stream", "list"); len(listLost(t, east)) > 0 || strings.Contains(streams, "lost/") {
		t.Errorf("something remains after the discard:\n%s", streams)
	}
}

// runStages runs all losses concurrently. Each stage runs when all of them have called next, or have ended.
func runStages(t *testing.T, stages []func(), run func(t *testing.T, name string, next func())) {
	arrived, ended := make(chan struct{}, len(losses)), make(chan struct{}, len(losses))
	passed, failed := make([]chan struct{}, len(stages)), make(chan struct{})
	for i := range passed {
		passed[i] = make(chan struct{})
	}
	running := len(losses)
	defer func() {
		for ; running > 0; running-- {
			<-ended
		}
	}()
	defer close(failed)
	for name := range losses {
		go func() {
			defer func() { ended <- struct{}{} }()
			t.Run(name, func(t *testing.T) {
				stage := 0
				run(t, name, func() {
					arrived <- struct{}{}
					select {
					case <-passed[stage]:
						stage++
					case <-failed:
						t.FailNow()
					}
				})
			})
		}()
	}
	for i, stage := range stages {
		for waiting := 0; waiting < running; {
			select {
			case <-arrived:
				waiting++
			case <-ended:
				running--
			}
		}
		stage()
		close(passed[i])
	}
	for ; running > 0; running-- {
		<-ended
	}
}

func listLost(t *testing.T, s *site.Site) []driver.LostMessages {
	t.Helper()
	var lost driver.Lost
	check(t, json.Unmarshal([]byte(s.Run(t, "link", "lost", "--json")), &lost))
	return lost.Messages
}

// expectListed checks the counts of a queue or topic.
func (o *incident) expectListed(t *testing.T, name string, count, open, expired int64) {
	t.Helper()
	var got [3]int64
	for _, m := range listLost(t, o.east) {
		if m.Name == name {
			got = [3]int64{got[0] + m.Count, got[1] + m.Open, got[2] + m.Expired}
		}
	}
	equal(t, "confirmed, open and expired messages of "+name, got, [3]int64{count, open, expired})
}

type exportedMessage struct {
	Body       string
	Headers    map[string]any
	Properties map[string]any
}

// expectExported checks the bodies in an export, in any order, and returns it.
func (o *incident) expectExported(t *testing.T, want string, args ...string) (text string, messages map[string]exportedMessage) {
	t.Helper()
	text, messages = o.east.Run(t, append([]string{"link", "lost", "export"}, args...)...), map[string]exportedMessage{}
	var bodies []string
	for line := range strings.Lines(text) {
		var m exportedMessage
		check(t, json.Unmarshal([]byte(line), &m))
		bodies, messages[m.Body] = append(bodies, m.Body), m
	}
	slices.Sort(bodies)
	equal(t, "export of "+strings.Join(args, " "), bodies, slices.Sorted(strings.FieldsSeq(want)))
	return text, messages
}

func lossOfDeletedQueue(t *testing.T, o *incident) {
	ch, drained := channel(t, o.east, ""), o.name+"_drained"
	for _, queue := range []string{o.name, drained} {
		declare(t, ch, queue, nil)
		publish(t, ch, "", queue, "copied", nil)
	}
	o.cut()
	publish(t, ch, "", o.name, "lost", nil)
	o.promoted()
	for _, queue := range []string{o.name, drained} {
		nodes.Must(channel(t, o.west, "").QueueDelete(queue, false, false, false))(t)
	}
	o.rejoined()
	o.expectListed(t, o.name, 1, 0, 0)
	o.expectExported(t, "lost", o.name)
	if list := o.east.Run(t, "link", "lost"); strings.Contains(list, drained) {
		t.Errorf("a queue that was copied completely is listed:\n%s", list)
	}
}

func lossWithRoutingKey(t *testing.T, o *incident) {
	ch, other := channel(t, o.east, ""), o.name+"_other"
	for _, queue := range []string{o.name, other} {
		declare(t, ch, queue, nil)
		check(t, ch.QueueBind(queue, "order.*", "amq.topic", false, nil))
	}
	o.cut()
	publish(t, ch, "", o.name, "direct", nil)
	publish(t, ch, "amq.topic", "order.canceled", "routed", nil)
	o.promoted()
	o.rejoined()
	text, _ := o.expectExported(t, "direct routed", o.name)
	check(t, o.west.API("PUT", "guest:guest", "users/"+o.name, `{"password":"secret","tags":"management"}`, nil))
	check(t, o.west.API("PUT", "guest:guest", "permissions/%2F/"+o.name, `{"configure":"","write":"^amq\\.default$","read":""}`, nil))
	ch = channel(t, o.west, "")
	for user, origin := range map[string]string{"guest:guest": "amq.topic order.canceled", o.name + ":secret": " " + o.name} {
		o.west.Feed(t, text, "produce", o.name, "--format", "json", "--user", user)
		for _, want := range []string{"direct  " + o.name, "routed " + origin} {
			d, _, err := ch.Get(o.name, true)
			check(t, err)
			equal(t, "message that "+user+" has published", fmt.Sprint(string(d.Body), " ", d.Exchange, " ", d.RoutingKey), want)
			if user == "guest:guest" && len(d.Headers) > 0 {
				t.Errorf("the message has gained the headers %v", d.Headers)
			}
		}
	}
	equal(t, "messages in the other queue", nodes.Must(ch.QueueDeclarePassive(other, true, false, false, false, nil))(t).Messages, 0)
}

// lossOfExpiringMessages checks that the returning primary leaves alone what has become due while it was down.
func lossOfExpiringMessages(t *testing.T, o *incident) {
	ch, dead, unused, topic := channel(t, o.east, ""), o.name+"_dead", o.name+"_unused", o.name+"_topic"
	declare(t, ch, dead, nil)
	declare(t, ch, o.name, amqp.Table{"x-message-ttl": shortLife.Milliseconds(), "x-dead-letter-exchange": "", "x-dead-letter-routing-key": dead})
	client := kafka(t, o.east)
	nodes.Must(kadm.NewClient(client).CreateTopic(timeout(t), 1, 1, map[string]*string{"retention.ms": new(fmt.Sprint(shortLife.Milliseconds())),
		"segment.ms": new("1000")}, topic))(t)
	o.east.RocketTopic(t, o.name+"_timer", 1, 1)
	o.cut()
	declare(t, ch, unused, amqp.Table{"x-expires": shortLife.Milliseconds()})
	publish(t, ch, "", o.name, "message", nil)
	publish(t, ch, "", unused, "message", nil)
	produce(t, client, topic, "message")
	sendRocket(t, o.east, "broker-1", o.name+"_timer", "message", wire.PropDelayMs, fmt.Sprint(shortLife.Milliseconds()))
	o.promoted()
	o.rejoined()
	o.expectListed(t, dead, 0, 0, 0)
	for _, name := range []string{o.name, unused, topic, o.name + "_timer"} {
		o.expectListed(t, name, 1, 0, 0)
		o.expectExported(t, "message", name)
	}
	for _, m := range listLost(t, o.east) {
		if m.Name == o.name+"_timer" && !strings.Contains(m.Description, "waiting") {
			t.Errorf("the timer has fired on the former primary: %s", m.Description)
		}
	}
}

func lossInDelayedExchange(t *testing.T, o *incident) {
	ch, queue := channel(t, o.east, ""), o.name+"_queue"
	declare(t, ch, queue, nil)
	check(t, ch.ExchangeDeclare(o.name, "x-delayed-message", true, false, false, false, amqp.Table{"x-delayed-type": "direct"}))
	check(t, ch.QueueBind(queue, "key", o.name, false, nil))
	publish(t, ch, o.name, "key", "copied", amqp.Table{"x-delay": time.Hour.Milliseconds()})
	o.cut()
	publish(t, ch, o.name, "key", "due", amqp.Table{"x-delay": shortLife.Milliseconds()})
	publish(t, ch, o.name, "key", "later", amqp.Table{"x-delay": time.Hour.Milliseconds()})
	o.promoted()
	o.rejoined()
	o.expectListed(t, o.name, 2, 0, 0)
	o.expectListed(t, queue, 0, 0, 0)
	text, messages := o.expectExported(t, "due later", o.name)
	equal(t, "delay of the message that is due", messages["due"].Headers["x-delay"], any(0))
	if rest, _ := messages["later"].Headers["x-delay"].(float64); rest < 30*60_000 || rest > float64((time.Hour-shortLife).Milliseconds()) {
		t.Errorf("%v ms remain of the delay of an hour", rest)
	}
	o.west.Feed(t, text, "produce", "--exchange", o.name, "--format", "json")
	equal(t, "delivered messages", consume(t, channel(t, o.west, ""), queue, 1, nil), []string{"due"})
}

func lossOfTransactions(t *testing.T, o *incident) {
	createTopic(t, o.east, o.name, 1)
	begin := func(id string, values ...string) *kgo.Client {
		client := kafka(t, o.east, kgo.TransactionalID(o.name+id), kgo.TransactionTimeout(10*time.Minute))
		check(t, client.BeginTransaction())
		produce(t, client, o.name, values...)
		return client
	}
	straddling := begin("straddling", "copied")
	check(t, begin("earlier", "received").EndTransaction(timeout(t), kgo.TryCommit))
	o.cut()
	produce(t, straddling, o.name, "continued")
	check(t, begin("aborted", "aborted").EndTransaction(timeout(t), kgo.TryAbort))
	begin("open", "open")
	check(t, begin("committed", "first", "second").EndTransaction(timeout(t), kgo.TryCommit))
	check(t, straddling.EndTransaction(timeout(t), kgo.TryCommit))
	o.promoted()
	o.rejoined()
	o.expectListed(t, o.name, 4, 1, 0)
	o.expectExported(t, "copied continued first second open", o.name, "--open-transactions")
	text, _ := o.expectExported(t, "copied continued first second", o.name)
	o.west.Feed(t, text, "produce", o.name, "--format", "json")
	_, values := poll(t, kafka(t, o.west, kgo.ConsumeTopics(o.name), kgo.FetchIsolationLevel(kgo.ReadCommitted())), 6)
	equal(t, "committed records", values, strings.Fields("0 received copied continued first second"))
}

func lossInCompactedTopic(t *testing.T, o *incident) {
	client := kafka(t, o.east)
	nodes.Must(kadm.NewClient(client).CreateTopic(timeout(t), 1, 1, map[string]*string{"cleanup.policy": new("compact")}, o.name))(t)
	put := func(key string, value []byte) {
		check(t, client.ProduceSync(timeout(t), &kgo.Record{Topic: o.name, Key: []byte(key), Value: value}).FirstErr())
	}
	put("a", []byte("copied"))
	o.cut()
	put("a", nil)
	put("b", []byte("lost"))
	o.promoted()
	o.rejoined()
	o.expectListed(t, o.name, 2, 0, 0)
	if text := o.east.Run(t, "link", "lost", "export", o.name); !strings.Contains(text, `"key":"a","body":null`) || strings.Count(text, "\n") != 2 {
		t.Errorf("want a tombstone and one record, got:\n%s", text)
	}
}

func lossOfTrimmedRecords(t *testing.T, o *incident) {
	client := createTopic(t, o.east, o.name, 2)
	o.cut()
	produce(t, client, o.name, "deleted", "deleted", "deleted", "kept")
	var before kadm.Offsets
	before.AddOffset(o.name, 0, 5, -1)
	check(t, nodes.Must(kadm.NewClient(client).DeleteRecords(timeout(t), before))(t).Error())
	o.promoted()
	o.rejoined()
	o.expectListed(t, o.name, 4, 0, 3)
	o.expectExported(t, "kept", o.name)
}

func lossOfDelayedMessages(t *testing.T, o *incident) {
	const oneSecond, oneHour = "1", "17" // delay levels
	other, hour := o.name+"_other", fmt.Sprint(time.Hour.Milliseconds())
	o.east.RocketTyped(t, o.name, "DELAY", 1, 1)
	o.east.RocketTopic(t, other, 1, 1)
	sendRocket(t, o.east, "broker-1", other, "failed")
	sendRocket(t, o.east, "broker-1", o.name, "copied", wire.PropDelayMs, hour)
	o.cut()
	sent := time.Now()
	sendRocket(t, o.east, "broker-1", o.name, "delivered", wire.PropDelay, oneSecond)
	sendRocket(t, o.east, "broker-1", o.name, "timer", wire.PropDelayMs, hour)
	sendRocket(t, o.east, "broker-1", o.name, "level", wire.PropDelay, oneHour)
	sendRocket(t, o.east, "broker-1", other, "other", wire.PropDelayMs, hour)
	sendRocket(t, o.east, "broker-1", other, "recalled", wire.PropDelayMs, hour, wire.PropUniqueKey, "ID")
	const recallMessage = 370
	handle := fmt.Appendf(nil, "v1 %s broker-1 %d ID", other, sent.Add(time.Hour).UnixMilli())
	rocket(t, o.east, "broker-1", recallMessage, fields("topic", other, "recallHandle", base64.URLEncoding.EncodeToString(handle)), "")
	failed, _ := pullMessages(t, o.east, "broker-1", other, 1)
	for _, level := range []string{oneSecond, oneHour} {
		rocket(t, o.east, "broker-1", wire.SendMessageBack, fields("topic", other, "group", other, "offset", failed[0].Physical,
			"delayLevel", level, "maxReconsumeTimes", 16), "")
	}
	pull(t, o.east, "broker-1", o.name, 1)
	pull(t, o.east, "broker-1", "%RETRY%"+other, 1)
	rocket(t, o.east, "broker-1", updateOffset, fields("consumerGroup", other, "topic", other, "queueId", 0, "commitOffset", 1), "")
	time.Sleep(time.Second) // for the position of the delay level, which is stored after the delivery
	o.promoted()
	o.rejoined()
	o.expectListed(t, o.name, 3, 0, 0)
	text, messages := o.expectExported(t, "delivered timer level", o.name)
	for _, body := range []string{"timer", "level"} {
		at, _ := messages[body].Properties["deliver_at"].(float64)
		if delay := time.UnixMilli(int64(at)).Sub(sent); delay < time.Hour-time.Second || delay > time.Hour+shortLife {
			t.Errorf("the message %q is due %v after it was sent, want an hour: %v", body, delay, messages[body].Properties)
		}
	}
	o.west.Feed(t, text, "produce", o.name, "--format", "json")
	equal(t, "delivered messages", pull(t, o.west, "broker-1", o.name, 1), []string{"delivered"})

	o.east.Run(t, "link", "lost", "discard", o.name, "--yes")
	o.expectListed(t, o.name, 0, 0, 0)
	o.expectListed(t, other, 1, 0, 0)
	text, _ = o.expectExported(t, "other", other)
	o.west.Feed(t, text, "produce", other, "--format", "json")
}

func lossOfHalfMessages(t *testing.T, o *incident) {
	o.east.RocketTyped(t, o.name, "TRANSACTION", 1, 1)
	o.cut()
	for _, body := range []string{"committed", "rolled-back", "open"} {
		sendRocket(t, o.east, "broker-1", o.name, body, wire.PropTranMsg, "true", wire.PropProducerGroup, o.name)
	}
	halves, _ := pullMessages(t, o.east, "broker-1", "RMQ_SYS_TRANS_HALF_TOPIC", 3)
	for i, outcome := range []int{wire.SysCommit, wire.SysRollback} {
		rocket(t, o.east, "broker-1", wire.EndTransaction, fields("topic", o.name, "producerGroup", o.name, "commitLogOffset", halves[i].Physical,
			"tranStateTableOffset", halves[i].QueueOffset, "commitOrRollback", outcome), "")
	}
	o.promoted()
	o.rejoined()
	o.expectListed(t, o.name, 1, 1, 0)
	o.expectExported(t, "committed open", o.name, "--open-transactions")
	text, _ := o.expectExported(t, "committed", o.name)
	o.west.Feed(t, text, "produce", o.name, "--format", "json")
	equal(t, "messages", pull(t, o.west, "broker-1", o.name, 1), []string{"committed"})
}
