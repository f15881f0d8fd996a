package backup

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front/interop"
	"trine/internal/standby"
)

func TestStreamsAndDocumentsBelongToWhatClientsKnow(t *testing.T) {
	for stream, want := range map[string]string{
		"kafka/orders/11":              "kafka topic orders",
		"rocket/orders/broker-1/0":     "rocketmq topic orders",
		"amqp/q/%2F/a/b":               "queue a/b",
		"amqp/q/x%2Fy/a":               "queue a in virtual host x/y",
		"amqp/d/%2F/late":              "exchange late",
		"kafka/__consumer_offsets/3":   "kafka topic __consumer_offsets",
		"rocket/%RETRY%g/broker-1/0":   "rocketmq topic %RETRY%g",
		"rocket/offsets":               " ",
		"restore/00/kafka/orders/0":    " ",
		"rocket/%DLQ%group/broker-2/0": "rocketmq topic %DLQ%group",
	} {
		if got := owner(stream); got.String() != want {
			t.Errorf("%s is of %q, not of %q", stream, got, want)
		}
	}
	if got := owner("kafka/orders/11").renamed("kafka/orders/11", "old"); got != "kafka/old/11" {
		t.Errorf("under another name it is %s", got)
	}
}

func TestAChoiceTakesWhatItsPatternsName(t *testing.T) {
	for _, c := range []struct {
		choice Choice
		stream string
		want   bool
	}{
		{Choice{}, "kafka/orders/0", true},
		{Choice{}, "rocket/offsets", true},
		{Choice{}, "rocket/pop", false},
		{Choice{}, "restore/00/kafka/orders/0", false},
		{Choice{Topics: []string{"ord*"}}, "kafka/orders/0", true},
		{Choice{Topics: []string{"ord*"}}, "rocket/orders/broker-1/0", true},
		{Choice{Topics: []string{"ord*"}}, "amqp/q/%2F/orders", false},
		{Choice{Topics: []string{"kafka/orders"}}, "rocket/orders/broker-1/0", false},
		{Choice{Topics: []string{"*"}}, "rocket/SCHEDULE_TOPIC_XXXX/broker-1/0", false},
		{Choice{Topics: []string{"ord*"}}, "kafka/__consumer_offsets/0", true}, // see takesPosition
		{Choice{Topics: []string{"*"}}, "rocket/%RETRY%group/broker-1/0", false},
		{Choice{Topics: []string{"*"}}, "rocket/%DLQ%group/broker-1/0", true},
		{Choice{Topics: []string{"*"}}, "kafka/__transaction_state/0", false},
		{Choice{}, "kafka/__transaction_state/0", false},
		{Choice{Queues: []string{"*"}}, "kafka/__consumer_offsets/0", false},
		{Choice{Queues: []string{"mail.?"}}, "amqp/q/shop/mail.a", true},
		{Choice{Queues: []string{"mail.?"}, Host: "/"}, "amqp/q/shop/mail.a", false},
	} {
		if got := c.choice.takesStream(c.stream); got != c.want {
			t.Errorf("%+v takes %s: %v", c.choice, c.stream, got)
		}
	}
	queue := Choice{Queues: []string{"a/b"}}
	if key := "amqp/b/%2F/shop/q/a%2Fb/key"; !queue.takesDocument(key) || queue.takesDocument("gate/user/x") {
		t.Errorf("of documents it takes not %s, or users", key)
	}
}

func TestAChoiceTakesThePositionsInItsTopics(t *testing.T) {
	kafka := func(topic string) string {
		k := kmsg.OffsetCommitKey{Version: 1, Group: "readers", Topic: topic, Partition: 3}
		return string(k.AppendTo(nil))
	}
	member := kmsg.GroupMetadataKey{Version: 2, Group: "orders"}
	for _, c := range []struct {
		stream, key string
		want        bool
	}{
		{"kafka/__consumer_offsets/0", kafka("orders"), true},
		{"kafka/__consumer_offsets/0", kafka("other"), false},
		{"kafka/__consumer_offsets/0", string(member.AppendTo(nil)), false},
		{"rocket/offsets", "readers\x00orders\x00broker-1\x000", true},
		{"rocket/offsets", "orders\x00other\x00broker-1\x000", false},
		{"rocket/offsets", "orders", false},
	} {
		choice := Choice{Topics: []string{"ord*"}}
		if got := choice.takesPosition(c.stream, []byte(c.key)); got != c.want {
			t.Errorf("of %s it takes %q: %v", c.stream, c.key, got)
		}
		if all := (&Choice{}); !all.takesPosition(c.stream, []byte(c.key)) {
			t.Errorf("a whole backup lacks %q of %s", c.key, c.stream)
		}
	}
}

func TestBrokerOnOtherNodesKeepsFollowingTheDefaultMode(t *testing.T) {
	got := interop.Edit([]byte("{}"), func(f interop.Fields) {
		interop.Find(rocketMQ).Backup.PlaceBroker(f, "broker-3", core.Single(core.FlushEach), true, interop.Placement{1, 2})
	})
	if want := `{"away":true,"inherits":true,"nodes":[1]}`; string(got) != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// TestBrokerGroupsFindTheirNodesAgain: a group whose node is missing goes to another one, and back.
func TestBrokerGroupsFindTheirNodesAgain(t *testing.T) {
	on := func(doc string, name string, here ...core.NodeID) string {
		back := map[string]core.NodeID{}
		b := interop.Edit([]byte(doc), func(f interop.Fields) {
			if home := interop.Find(rocketMQ).Backup.PlaceBroker(f, name, core.Single(core.FlushLazy), false, here); home != 0 {
				back[name] = home
			}
		})
		return fmt.Sprint(string(b), back)
	}
	away := on("{}", "broker-3", 1, 2)
	if away != `{"away":true,"flush":false,"mode":"single","nodes":[1]}map[]` {
		t.Errorf("where its node is missing it is %s", away)
	}
	if back := on(away[:len(away)-len("map[]")], "broker-3", 1, 2, 3); back != `{"flush":false,"mode":"single"}map[broker-3:3]` {
		t.Errorf("where its node is again it is %s", back)
	}
	if own := on(`{"mode":"sync","nodes":[2,1]}`, "broker-1", 1, 2); own != `{"mode":"sync","nodes":[2,1]}map[]` {
		t.Errorf("what an operator chose became %s", own)
	}
}

func TestTopicsNamedLikeLocalDocumentsAreBackedUp(t *testing.T) {
	for stream, want := range map[string]bool{"rocket/lock/broker-1/0": true, "rocket/member/broker-1/0": true,
		"kafka/started/0": true, "rocket/pop": false, "audit/changes": false, "kafka/__transaction_state/0": false} {
		if got := new(Choice).takesStream(stream); got != want {
			t.Errorf("%s: backed up is %v, want %v", stream, got, want)
		}
	}
}

func TestStandbyLinksSelectAsBackupsDo(t *testing.T) {
	c := Choice{Topics: []string{"kafka/jobs"}, Queues: []string{"mail"}}
	expect(t, "selected", []bool{c.SelectsStream(jobs), c.SelectsTopic(kafka, "jobs"), c.SelectsDocument("kafka/topic/jobs")}, "[true true true]")
	expect(t, "others", []bool{c.SelectsStream(consumerOffsets + "0"), c.SelectsTopic(rocketMQ, "jobs"), c.SelectsDocument("kafka/topic/x"),
		new(Choice).SelectsDocument("gate/user/jobs"), c.SelectsStream("amqp/d/%2F/mail")}, "[false false false false false]")
	every := Choice{Topics: []string{"*"}}
	expect(t, "known and unknown protocol", []bool{every.SelectsTopic(kafka, "jobs"), every.SelectsTopic("unknown", "jobs")}, "[true false]")
	list := func(prefix string) (streams []*core.Stream) {
		for _, name := range []string{jobs, "kafka/jobs/1", "kafka/jobs2/0", mail, mail + "2"} {
			if strings.HasPrefix(name, prefix) {
				streams = append(streams, &core.Stream{Definition: core.Definition{Name: name}})
			}
		}
		return streams
	}
	for key, want := range map[string]int{"kafka/topic/jobs": 2, "amqp/b/%2F/x/q/mail/k": 1, "gate/user/jobs": 0} {
		expect(t, key, len(DescribedStreams(key, list)), want)
	}
}

func TestBackupOmitsWhatOnlyItsOwnClusterUnderstands(t *testing.T) {
	for _, name := range []string{drills + "a", standby.LostPrefix + jobs, "amqp/n/1"} {
		expect(t, name, new(Choice).takesStream(name), false)
	}
	for key, want := range map[string]bool{"nodes/secret": false, "cluster/id": false, drills + "a": false, "kafka/cluster": false,
		"rocket/lock/a": false, "kafka/cluster-2": true, "gate/user/ops": true} {
		expect(t, key, new(Choice).takesDocument(key), want)
	}
}
