//go:build full

package faults

import (
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/internal/launch/netns"
	"trine/tests/support/nodes"
)

// largeLines returns n texts of size bytes that do not compress well.
func largeLines(n, size int) (all []string) {
	for range n {
		var b strings.Builder
		for b.Len() < size {
			b.WriteString(rand.Text())
		}
		all = append(all, b.String())
	}
	return all
}

func inject(t *testing.T, c *nodes.Networked, paths []netns.Path, f netns.Fault) (heal func()) {
	t.Helper()
	undo, err := c.Network.Inject(paths, f)
	if err != nil {
		t.Fatal(err)
	}
	return func() {
		if err := undo(); err != nil {
			t.Fatal(err)
		}
	}
}

// awaitOutput repeats get until its result contains want.
func awaitOutput(t *testing.T, want string, get func() string) {
	t.Helper()
	for end := time.Now().Add(time.Minute); ; time.Sleep(200 * time.Millisecond) {
		if out := get(); strings.Contains(out, want) {
			return
		} else if time.Now().After(end) {
			t.Fatalf("want %q, got:\n%s", want, out)
		}
	}
}

func statusText(c *nodes.Networked, node int) func() string {
	return func() string {
		out, _ := nodes.Trine("status", "--http", c.Hosts[node-1]+":15672")
		return out
	}
}

// doctorText runs trine doctor on a node's host, with the node's flags.
func doctorText(c *nodes.Networked, node int) func() string {
	return func() (text string) {
		p := c.Nodes[node-1]
		c.Network.Do(node, func() error {
			out, _ := exec.Command(p.Program, append([]string{"doctor", "--all"}, p.Args[1:]...)...).CombinedOutput()
			text = string(out)
			return nil
		})
		return text
	}
}

func metricsText(c *nodes.Networked, node int) func() string {
	return func() string {
		response, err := http.Get("http://guest:guest@" + c.Hosts[node-1] + ":15672/metrics")
		if err != nil {
			return err.Error()
		}
		defer response.Body.Close()
		page, _ := io.ReadAll(response.Body)
		return string(page)
	}
}

func logCount(t *testing.T, c *nodes.Networked, node int, text string) int {
	t.Helper()
	log, err := os.ReadFile(c.Nodes[node-1].Log)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Count(string(log), text)
}

func TestLeaderThatLosesLargePacketsIsReplaced(t *testing.T) {
	c := nodes.StartNetworked(t, netns.Config{Hosts: 3, MTU: 9000}, "--event-loops", "4")
	client := kafka(t, c.Addresses("9092", 0))
	modes, texts := []string{"majority", "in-sync"}, largeLines(20, 12_000)
	for _, mode := range modes {
		topic(t, client, mode, mode)
		produce(t, client, mode, texts[:10])
	}
	affected := c.Until(t, 1, c.Whole).Streams[0].Leader
	other := c.Network.Others(affected)[0]
	a, b := min(affected, other), max(affected, other)

	// Only the largest packets are lost, so a probe passes if TLS divides it into small records.
	heal := inject(t, c, netns.OneWay([]int{affected}, c.Network.Others(affected)), netns.Fault{MaxPacket: 8950})
	awaitOutput(t, fmt.Sprint("large packets are lost between this host and node ", affected), doctorText(c, other))
	for _, mode := range modes {
		produce(t, client, mode, texts[10:])
	}
	awaitOutput(t, fmt.Sprintf("check the MTU of the network between nodes %d and %d", a, b), statusText(c, other))
	awaitOutput(t, fmt.Sprintf(`trine_node_large_packets_lost{node_id="%d",peer_id="%d"} 1`, a, b), metricsText(c, other))
	links := logCount(t, c, affected, "connected to peer")
	time.Sleep(5 * time.Second) // longer than a failed probe
	if more := logCount(t, c, affected, "connected to peer") - links; more != 0 {
		t.Errorf("node %d established %d links during the fault", affected, more)
	}

	heal()
	c.Until(t, affected, c.Whole)
	awaitOutput(t, fmt.Sprintf("large packets reach node %d", affected), doctorText(c, other))
	for _, mode := range modes {
		same(t, mode, everything(t, c.Addresses("9092", 0), mode, len(texts)), texts)
	}
}

func TestStatusNamesAPathThatLosesTLSHandshakes(t *testing.T) {
	c := nodes.StartNetworked(t, netns.Config{Hosts: 3})
	c.Until(t, 1, c.Whole)
	c.Nodes[2:].Kill()
	heal := inject(t, c, c.Network.Around(3), netns.Fault{MaxPacket: 1000})
	if err := c.Nodes[2].Start(); err != nil {
		t.Fatal(err)
	}
	awaitOutput(t, "large packets are lost between nodes 1 and 3", statusText(c, 1))
	heal()
	c.Until(t, 1, c.Whole)
}

// The link must be fast enough for TCP to recover from losses without timeouts. At 1.5 Mbit/s, the queue can drop the
// same packet several times, so that a connection really receives nothing for longer than the failure timeout.
func TestLargeMessageOnASlowLinkIsNoStall(t *testing.T) {
	c := nodes.StartNetworked(t, netns.Config{Hosts: 3}, "--event-loops", "4")
	client := kafka(t, c.Addresses("9092", 0), kgo.ProducerBatchMaxBytes(8<<20))
	settings := map[string]*string{"trine.mode": new("in-sync"), "max.message.bytes": new("8388608")}
	nodes.Must(kadm.NewClient(client).CreateTopic(t.Context(), 1, 3, settings, "orders"))(t)
	follower := c.Network.Others(c.Until(t, 1, c.Whole).Streams[0].Leader)[0]
	nodes.Check(t, c.Network.SetBandwidth(follower, 10_000_000, 300*time.Millisecond))
	produce(t, client, "orders", largeLines(1, 6_000_000)) // takes at least three seconds
	if n := logCount(t, c, follower, "is stalled"); n != 0 {
		t.Errorf("node %d closed %d links", follower, n)
	}
}
