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

	"trine/tests/support/nodes"
)

// TestRocketmqsClientOfRelease5GoesOnInOrderThroughANodesDeath that it is connected to, and that led a queue of its topic.
func TestRocketmqsClientOfRelease5GoesOnInOrderThroughANodesDeath(t *testing.T) {
	t.Run("message groups", func(t *testing.T) { inOrderThroughADeath(t, "fifo", nil) })
	t.Run("lite topics", func(t *testing.T) { inOrderThroughADeath(t, "lite", map[string]string{"+lite.bind.topic": "lite"}) })
}

func inOrderThroughADeath(t *testing.T, topic string, attributes map[string]string) {
	c := dev(t, 3)
	for node := 1; node <= 3; node++ {
		c.SetBroker(t, node, "enableDLegerCommitLog=true")
	}
	c.RocketTyped(t, topic, strings.ToUpper(topic), 1, 1, 2, 3)
	c.RocketGroup(t, map[string]any{"groupName": topic, "consumeMessageOrderly": true, "attributes": attributes})
	leads(t, c, topic, "broker-1", 1)
	c.Until(t, 1, c.Whole)
	client := exec.Command("java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Duser.home="+t.TempDir(),
		"-cp", nodes.Installed("java/rocketmq-5/lib", "*"), "../../protocol/clients/java/RocketGrpcSteady.java",
		strings.ReplaceAll(c.Addresses("8081", 0), ",", ";"), topic)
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
	if attributes != nil {
		leadsStream(t, c, "rocket/lite.state/"+topic, 1)
	}
	c.Do(t, "kill", 1)
	time.Sleep(4 * time.Second)
	if _, err := in.Write([]byte("end\n")); err != nil {
		t.Fatal(err)
	}
	if !lines.Scan() {
		t.Fatalf("it ended: %s", said.String())
	}
	t.Log(lines.Text(), said.String())
	var sent, again, gap, missing, disorder int
	if _, err := fmt.Sscanf(lines.Text(), "sent %d, again %d, longest gap %d ms, missing %d, out of order %d,", &sent,
		&again, &gap, &missing, &disorder); err != nil {
		t.Fatal(err)
	}
	if missing != 0 || disorder > 0 || gap > 20_000 {
		t.Errorf("%s\n%s", lines.Text(), said.String())
	}
}
