//go:build full

package protocols

import (
	"fmt"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/internal/rocketclient"
	"trine/tests/migration/standby/site"
	"trine/tests/support/nodes"
)

func TestGroupsAreCorrectedWhenAPartitionReturnsAfterAPromotion(t *testing.T) {
	o := &takeover{from: site.Start(t, site.Options{Nodes: 3}), to: site.Start(t, site.Options{Nodes: 3})}
	client := kafka(t, o.from)
	nodes.Must(kadm.NewClient(client).CreateTopic(timeout(t), 1, 1, nil, "clicks"))(t)
	o.from.RocketTopic(t, "trades", 1, 3)
	queue := fields("consumerGroup", "traders", "topic", "trades", "queueId", 0)
	consume := func(text string, end int64) {
		produce(t, client, "clicks", text)
		sendRocket(t, o.from, "broker-3", "trades", text)
		queue["commitOffset"] = fmt.Sprint(end)
		rocket(t, o.from, "broker-3", updateOffset, queue, "")
		offsets := kadm.Offsets{"clicks": {0: {Topic: "clicks", At: end, LeaderEpoch: -1}}}
		check(t, kadm.NewClient(client).CommitAllOffsets(timeout(t), "readers", offsets))
	}
	consume("copied", 1)
	o.to.Follow(t, o.from)
	check(t, o.to.Move("kafka/clicks/0", 3))
	site.Eventually(t, func() error {
		var streams []struct{ Members []struct{ Node int } }
		err := o.to.API("GET", "guest:guest", "trine/v1/streams?name=kafka/clicks/0", "", &streams)
		if err == nil && (len(streams[0].Members) != 1 || streams[0].Members[0].Node != 3) {
			err = fmt.Errorf("the partition is on %v", streams[0].Members)
		}
		return err
	})
	o.to.AwaitCopied(t)
	o.to.Nodes[2].Signal(syscall.SIGTERM) // a kill would be a truncation by itself
	check(t, o.to.Nodes[2].Wait(timeout(t)))
	consume("lost", 2)
	site.Eventually(t, func() error {
		var group struct{ Partitions []struct{ Offset int64 } }
		err := o.to.API("GET", "guest:guest", "trine/v1/group?protocol=kafka&name=readers", "", &group)
		if err == nil && (len(group.Partitions) != 1 || group.Partitions[0].Offset != 2) {
			err = fmt.Errorf("the standby has the offsets %v", group.Partitions)
		}
		return err
	})
	o.promote(t)
	o.to.Restart(t)

	produce(t, kafka(t, o.to), "clicks", "first", "second")
	_, values := poll(t, kafka(t, o.to, kgo.ConsumerGroup("readers"), kgo.ConsumeTopics("clicks")), 1)
	equal(t, "next Kafka record", values, []string{"first"})
	sendRocket(t, o.to, "broker-3", "trades", "first")
	equal(t, "RocketMQ offset", rocket(t, o.to, "broker-3", rocketclient.QueryConsumerOffset, queue, "").Int("offset"), 1)
}
