//go:build full

package clients

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"trine/tests/support/nodes"
)

func TestRocketMQClientsSeeTheConfiguredClusterName(t *testing.T) {
	t.Parallel()
	c := &nodes.Cluster{Hosts: beside(11)[9:]}
	nodes.Serve(t, time.Minute, c.Hosts, "--rocketmq-settings", "brokerClusterName=shop")

	const script = "clusterList\nupdateTopic -c shop -t orders\ntopicClusterList -t orders\ngetBrokerConfig -c shop\n"
	out := program(t, script, "java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Duser.home="+t.TempDir(),
		"-Djava.io.tmpdir="+t.TempDir(), "-cp", installed("java/rocketmq-tools/lib", "*"), "java/RocketTools.java",
		c.Hosts[0]+":9876", "testdata")
	words := strings.Join(strings.Fields(out), " ")
	for _, want := range []string{"shop broker-1 0", "shop broker-2 0", "create topic to " + c.Hosts[0] + ":10911 success",
		"create topic to " + c.Hosts[1] + ":10911 success", "topicClusterList -t orders shop", "brokerClusterName = shop"} {
		if !strings.Contains(words, want) {
			t.Errorf("mqadmin's output lacks %q", want)
		}
	}
	if t.Failed() || strings.Contains(out, "DefaultCluster") {
		t.Fatalf("mqadmin printed:\n%s", out)
	}

	// A reply is sent to the topic CLUSTER_REPLY_TOPIC.
	requester, responder, handled := c.RocketProducer(t, "shop-requests"), c.RocketProducer(t, "shop-replies"), &nodes.Inbox{}
	c.RocketConsumer(t, "shop-service", "orders", consumer.MessageSelector{}, handled,
		func(_ context.Context, m *primitive.MessageExt) consumer.ConsumeResult {
			reply, err := consumer.CreateReplyMessage(m, nil)
			if err == nil {
				reply.Body = []byte(reply.Topic)
				_, err = responder.SendSync(t.Context(), reply)
			}
			if err != nil {
				t.Errorf("reply: %v", err)
			}
			return consumer.ConsumeSuccess
		})
	reply, err := requester.Request(t.Context(), 20*time.Second, nodes.RocketMessages("orders", "question")[0])
	if err != nil || string(reply.Body) != "shop_REPLY_TOPIC" {
		t.Fatalf("got the reply %v, %v", reply, err)
	}
	handled.Await(t, "question")
}
