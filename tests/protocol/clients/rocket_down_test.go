//go:build full

package clients

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/internal/rocketclient"
	"trine/tests/support/nodes"
)

// TestAdministratorsSeeTheRestWhileANodeIsDown runs mqadmin's commands that read, with the VIP channel on as
// RocketMQ's dashboard has it, while a node is dead that alone had some queues of RocketMQ's and some
// partitions of a topic that Kafka's clients share.
func TestAdministratorsSeeTheRestWhileANodeIsDown(t *testing.T) {
	c, err := nodes.DevAt(beside(1)[0], t.TempDir(), 3)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Stop()
	c.RocketTopic(t, "orders", 1, 1, 2, 3)
	for i, host := range c.Hosts {
		if _, err := rocketclient.Call(t.Context(), host+":10911", rocketclient.SendMessage, rocketclient.Fields{
			"producerGroup": "writers", "topic": "orders",
			"defaultTopic": "TBW102", "defaultTopicQueueNums": "1", "queueId": "0", "sysFlag": "0", "bornTimestamp": "1",
			"flag": "0", "properties": fmt.Sprintf("KEYS\x01key-%d\x02", i+1), "reconsumeTimes": "0"}, "order"); err != nil {
			t.Fatal(err)
		}
	}
	k, err := kgo.NewClient(kgo.SeedBrokers(c.Hosts[0] + ":9092"))
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	if made, err := kadm.NewClient(k).CreateTopic(context.Background(), 6, 1, nil, "kafkas"); err != nil || made.Err != nil {
		t.Fatal(err, made.Err)
	}
	if _, err := nodes.Trine("stream", "share", "kafka/kafkas", "--with", "rocketmq", "--http", c.Hosts[0]+":15672"); err != nil {
		t.Fatal(err)
	}
	c.Do(t, "kill", 3)
	lost := 0
	c.Until(t, 1, func(s *nodes.Status) error {
		lost = 0
		for _, st := range s.Streams {
			if strings.HasPrefix(st.Name, "kafka/kafkas/") && st.Members[0].Node == 3 {
				lost++
			}
		}
		for _, n := range s.Nodes {
			if n.Node == 3 && n.Alive || lost == 0 {
				return errors.New("node 3 still lives, or had no partition")
			}
		}
		return nil
	})
	script, err := os.ReadFile("testdata/rocket-down.script")
	if err != nil {
		t.Fatal(err)
	}
	out := program(t, string(script), append([]string{"env", "--chdir=" + scratch(t), "java", "-Xmx256m",
		"-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC",
		"-Dcom.rocketmq.sendMessageWithVIPChannel=true", "-Duser.home=" + t.TempDir(), "-Djava.io.tmpdir=" + t.TempDir(),
		"-cp", installed("java/rocketmq-tools/lib", "*"), "java/RocketTools.java", c.Hosts[0] + ":9876", "testdata"}, c.Hosts...)...)
	said := map[string]string{}
	for one := range strings.SplitSeq("\n"+out, "\n$ ") {
		command, printed, _ := strings.Cut(one, "\n")
		said[command] = printed
		if regexp.MustCompile(`\w+Exception\b`).MatchString(strings.ReplaceAll(printed, "WhenException", "")) && !missesTieredHistory(command) {
			t.Errorf("%s says\n%s", command, tail(printed))
		}
	}
	for command := range strings.Lines(string(script)) {
		if _, ran := said[strings.TrimSpace(command)]; !ran {
			t.Errorf("%s did not end", command)
		}
	}
	if n := strings.Count(said["topicStatus -t kafkas"], "\nshared "); n != 6-lost {
		t.Errorf("of 6 partitions, %d of them lost, these are told:\n%s", lost, said["topicStatus -t kafkas"])
	}
	if all := said["getBrokerConfig -c DefaultCluster"]; strings.Count(all, "48") < 3 {
		t.Errorf("a setting for the whole cluster is not in force at each broker:\n%s", all)
	}
}
