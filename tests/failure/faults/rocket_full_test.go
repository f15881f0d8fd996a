//go:build full

package faults

import (
	"bufio"
	"bytes"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"

	"trine/tests/support/nodes"
)

// TestRocketmqsJavaClientGoesOnThroughAMastersDeath by its own retries and routes that it asks for every second: the other
// groups take what it sends at once, a slave serves what its dead master has, and what the dead node led for others has
// a new master.
func TestRocketmqsJavaClientGoesOnThroughAMastersDeath(t *testing.T) {
	const topic = "steady"
	c := dev(t, 3)
	c.SetBroker(t, 1, "enableDLegerCommitLog=true")
	c.SetBroker(t, 2, "brokerRole=SYNC_MASTER")
	c.RocketTopic(t, topic, 1, 1, 2, 3)
	leads(t, c, topic, "broker-1", 2)
	c.Until(t, 1, c.Whole)
	client := exec.Command("java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Duser.home="+t.TempDir(),
		"-Drocketmq.client.logLevel=ERROR", "-cp", nodes.Installed("java/lib", "*"), "../../protocol/clients/java/RocketSteady.java",
		strings.Join(c.NameServers(0), ";"), topic)
	in, err := client.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := client.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	var said bytes.Buffer
	client.Stderr = &said
	if err := client.Start(); err != nil {
		t.Fatal(err)
	}
	defer client.Wait()
	defer client.Process.Kill()
	lines := bufio.NewScanner(out)
	if !lines.Scan() || lines.Text() != "ready" {
		t.Fatalf("it says %q: %s", lines.Text(), said.String())
	}
	c.Do(t, "kill", 2)
	time.Sleep(4 * time.Second)
	if _, err := in.Write([]byte("end\n")); err != nil {
		t.Fatal(err)
	}
	if !lines.Scan() {
		t.Fatalf("it ended: %s", said.String())
	}
	t.Log(lines.Text(), said.String())
	var sent, soft, failed, gap, missing, twice int
	if _, err := fmt.Sscanf(lines.Text(), "sent %d, soft %d, failed %d, longest gap %d ms, missing %d, twice %d", &sent,
		&soft, &failed, &gap, &missing, &twice); err != nil {
		t.Fatal(err)
	}
	if failed > 0 || missing > 0 || gap > 10_000 {
		t.Errorf("%s\n%s", lines.Text(), said.String())
	}
	for _, broker := range strings.Split(lines.Text(), ", at ")[1:] {
		var n, slowest int
		name, rest, _ := strings.Cut(broker, ": ")
		if _, err := fmt.Sscanf(rest, "%d sent, slowest %d ms", &n, &slowest); err != nil || n < 30 || slowest > 20_000 {
			t.Errorf("%s: %d sent, slowest %d ms, %v", name, n, slowest, err)
		}
	}
}

// TestConsumersGoOnAtEveryNodeOfFive, of which three keep how far they are.
func TestConsumersGoOnAtEveryNodeOfFive(t *testing.T) {
	const topic = "five"
	c := dev(t, 5)
	c.RocketTopic(t, topic, 1, 1, 2, 3, 4, 5)
	p := c.RocketProducer(t, "writers", producer.WithQueueSelector(producer.NewManualQueueSelector()))
	for round := range 2 {
		var texts []string
		for node := 1; node <= 5; node++ {
			texts = append(texts, fmt.Sprintf("%d at broker-%d", round, node))
			mustStore(t, p, topic, node, texts[node-1], primitive.SendOK)
		}
		inbox := &nodes.Inbox{}
		readers := c.RocketConsumer(t, "readers", topic, consumer.MessageSelector{}, inbox, nil)
		inbox.Await(t, texts...)
		nodes.RocketEnd(t, readers, topic)
		if got := inbox.Texts(); len(got) != 5 {
			t.Errorf("consumed %q", got)
		}
	}
}
