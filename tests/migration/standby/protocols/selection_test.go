//go:build full

package protocols

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/rocketclient"
	"trine/tests/migration/standby/site"
	"trine/tests/support/nodes"
)

var selectedFeatures = map[string]feature{
	"consumer group":      consumerGroup,
	"share group":         shareGroup,
	"bound queue":         boundQueue,
	"stream queue":        streamQueue,
	"brokers and offsets": brokersAndOffsets,
	"pop":                 pop,
	"lite topic":          liteTopic,
}

func TestSelectionKeepsItsStateAcrossTakeovers(t *testing.T) {
	large, small := site.Start(t, site.Options{Nodes: 2}), site.Start(t, site.Options{Nodes: 1})
	selection := []string{"--topic", "copied-*", "--queue", "copied-*"}
	createTopic(t, small, "copied-conflict", 1)
	if _, err := small.Try("guest\n", small.CreateArgs(large, selection...)...); err == nil || !strings.Contains(err.Error(), "copied-conflict") {
		t.Fatalf("got %v, want a refusal that names the standby's own topic", err)
	}
	small.Run(t, "topic", "delete", "copied-conflict", "--yes")
	small.RocketTopic(t, "own", 4, 1) // it has the queue numbers of the first copied topics
	sendRocket(t, small, "broker-1", "own", "own")
	own, _ := pullMessages(t, small, "broker-1", "own", 1)
	small.Follow(t, large, selection...)
	step := func(name string, run func(t *testing.T)) {
		if !t.Run(name, run) {
			t.FailNow()
		}
	}
	step("standby", func(t *testing.T) {
		refusesWrites(t, large, small)
		keepsActiveGroups(t, large, small)
	})
	step("switch", func(t *testing.T) {
		o := &takeover{from: large, to: small, name: "copied-first"}
		o.run(t, selectedFeatures, o.switchOver)
	})
	step("switch back", func(t *testing.T) {
		o := &takeover{from: small, to: large, name: "copied-second"}
		o.run(t, selectedFeatures, o.switchOver)
	})
	step("promote", func(t *testing.T) {
		o := &takeover{from: large, to: small, name: "copied-third", promoted: true, skip: 1000}
		all := map[string]feature{"transaction": transaction}
		maps.Copy(all, selectedFeatures)
		o.run(t, all, func(t *testing.T) {
			noticed := readLostRecords(t, o)
			o.promote(t)
			noticed()
		})
	})
	viewed := rocket(t, small, "broker-1", wire.ViewMessage, fields("topic", "own", "offset", own[0].Physical), "")
	_, bodies := parseMessages(t, viewed.Body)
	equal(t, "the standby's own message, by its ID", bodies, []string{"own"})
	expectQuiet(t, large)
	expectQuiet(t, small)
}

// boundQueue needs a virtual host and a delayed exchange that the selection does not name.
func boundQueue(t *testing.T, o *takeover) func(*testing.T) {
	permit := func(t *testing.T, s *site.Site) {
		check(t, s.API("PUT", "guest:guest", "permissions/"+o.name+"/guest", `{"configure":".*","write":".*","read":".*"}`, nil))
	}
	check(t, o.from.API("PUT", "guest:guest", "vhosts/"+o.name, "{}", nil))
	permit(t, o.from)
	ch := channel(t, o.from, o.name)
	declare(t, ch, o.name, nil)
	check(t, ch.ExchangeDeclare("a/b", "x-delayed-message", true, false, false, false, amqp.Table{"x-delayed-type": "fanout"}))
	check(t, ch.QueueBind(o.name, "", "a/b", false, nil))
	publish(t, ch, "", o.name, "before", nil)
	return func(t *testing.T) {
		permit(t, o.to)
		ch := channel(t, o.to, o.name)
		publish(t, ch, "a/b", "", "after", amqp.Table{"x-delay": 10})
		equal(t, "messages", consume(t, ch, o.name, 2, nil), []string{"before", "after"})
	}
}

// refusesWrites checks the errors that clients get for the copies on a standby.
func refusesWrites(t *testing.T, primary, standby *site.Site) {
	const name = "copied-refusing"
	source := createTopic(t, primary, name, 1)
	primary.RocketTopic(t, name, 1, 1)
	declare(t, channel(t, primary, ""), name, nil)
	standby.AwaitCopied(t)

	err := kafka(t, standby, kgo.RecordRetries(1), kgo.DisableIdempotentWrite()).ProduceSync(timeout(t), &kgo.Record{Topic: name}).FirstErr()
	if !errors.Is(err, kerr.NotEnoughReplicas) {
		t.Errorf("Kafka producer: got %v, want a retriable error", err)
	}
	if _, err := kadm.NewClient(kafka(t, standby)).DeleteTopic(timeout(t), name); !errors.Is(err, kerr.PolicyViolation) {
		t.Errorf("DeleteTopics: got %v, want a policy violation", err)
	}
	ahead := kafka(t, standby, kgo.ConsumeResetOffset(kgo.NoResetOffset()),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{name: {0: kgo.NewOffset().At(2)}}))
	time.Sleep(500 * time.Millisecond) // so that it fetches beyond the end
	produce(t, source, name, "1", "2")
	_, values := poll(t, ahead, 1)
	equal(t, "records of a consumer that was ahead", values, []string{"2"})

	for _, code := range []int{rocketclient.SendMessage, wire.PopMessage} {
		response, err := tryRocket(t, standby, "broker-1", code, fields("topic", name, "consumerGroup", name, "queueId", 0), "text")
		if err == nil || !strings.Contains(err.Error(), fmt.Sprint("code ", wire.ServiceNotAvailable)) || !namesLink.MatchString(err.Error()) {
			t.Errorf("RocketMQ request %d: got %d, %v", code, response.Code, err)
		}
	}

	ch := channel(t, standby, "")
	if nodes.Must(ch.PublishWithDeferredConfirm("", name, false, false, amqp.Publishing{}))(t).Wait() {
		t.Error("the standby has confirmed a message for a copied queue")
	}
	var refusal *amqp.Error
	if _, _, err := ch.Get(name, true); !errors.As(err, &refusal) || refusal.Code != amqp.ResourceLocked {
		t.Errorf("basic.get: got %v, want RESOURCE_LOCKED", err)
	}
	ch = nodes.Must(connect(t, standby, "").Channel())(t)
	closed := ch.NotifyClose(make(chan *amqp.Error, 1))
	check(t, ch.Publish("", name, false, false, amqp.Publishing{}))
	select {
	case err := <-closed:
		equal(t, "error for a publisher without confirms", err.Code, amqp.ResourceLocked)
	case <-time.After(20 * time.Second):
		t.Error("a publisher without confirms has lost its message silently")
	}
}

// keepsActiveGroups checks that a group with members on the standby keeps its offsets, while another is copied.
func keepsActiveGroups(t *testing.T, primary, standby *site.Site) {
	const topic = "copied-active"
	source, copied := kadm.NewClient(createTopic(t, primary, topic, 5)), kadm.NewClient(kafka(t, standby))
	standby.AwaitCopied(t)
	member := kafka(t, standby, kgo.ConsumerGroup("active"), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit(), kgo.ServerSideBalancer())
	records, _ := poll(t, member, 5)
	check(t, member.CommitRecords(timeout(t), records...))
	for _, commit := range []struct {
		group string
		at    int64
	}{{"active", 1}, {"idle", 1_000_000}} {
		check(t, source.CommitAllOffsets(timeout(t), commit.group, kadm.Offsets{topic: {0: {Topic: topic, At: commit.at, LeaderEpoch: -1}}}))
	}
	site.Eventually(t, func() error {
		if offsets, err := copied.FetchOffsets(timeout(t), "idle"); err != nil || offsets[topic][0].At != 5 {
			return fmt.Errorf("got %v, %v; want the end of the partition", offsets, err)
		}
		return nil
	})
	standby.AwaitCopied(t)
	other := topic + "-other" // the group has no offset in it here
	createTopic(t, primary, other, 2)
	check(t, source.CommitAllOffsets(timeout(t), "active", kadm.Offsets{other: {0: {Topic: other, At: 1, LeaderEpoch: -1}}}))
	site.Eventually(t, func() error {
		if offsets, err := copied.FetchOffsets(timeout(t), "active"); err != nil || offsets[other][0].At != 1 {
			return fmt.Errorf("got %v, %v; want the offset that the group lacked", offsets, err)
		}
		return nil
	})
	equal(t, "offset of the active group", nodes.Must(copied.FetchOffsets(timeout(t), "active"))(t)[topic][0].At, 5)
}
