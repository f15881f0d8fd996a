//go:build full

package faults

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"trine/tests/support/nodes"
)

// TestAClientIsSentWhereItCanReach: a node that listens everywhere is, for a client, at the host
// that the client called.
func TestAClientIsSentWhereItCanReach(t *testing.T) {
	serve(t, at("0.0.0.0")...)
	for _, host := range []string{"127.0.0.1", "127.0.0.2", "localhost"} {
		if host == "localhost" {
			if a, err := net.LookupHost(host); err != nil || !strings.Contains(fmt.Sprint(a), "127.0.0.1") {
				continue
			}
		}
		got := toldOf(t, host+":9092")
		if len(got) != 1 || got[0] != host+":9092" && !(host == "localhost" && got[0] == "127.0.0.1:9092") {
			t.Errorf("called at %s, it sends clients to %s", host, got)
		}
	}
}

// TestWhatIsAdvertisedIsWhatClientsAreTold: whatever address they called.
func TestWhatIsAdvertisedIsWhatClientsAreTold(t *testing.T) {
	serve(t, append(at("0.0.0.0"), "--advertise", "127.0.0.7")...)
	for _, host := range []string{"127.0.0.1", "127.0.0.2", "127.0.0.7"} {
		if got := toldOf(t, host+":9092"); len(got) != 1 || got[0] != "127.0.0.7:9092" {
			t.Errorf("called at %s, it sends clients to %s", host, got)
		}
	}
	r := rocketProducer(t, "127.0.0.2", "Advertised")
	if err := r.send("x", 5*time.Second); err != nil {
		t.Error(err)
	}
}

// TestThreeNodesShareOneAddress: where the machine has 127.0.0.1 alone, the ports are 100 apart.
func TestThreeNodesShareOneAddress(t *testing.T) {
	back, err := nodes.OnlyOne()
	if errors.Is(err, errors.ErrUnsupported) {
		t.Fatalf("this test needs a network namespace and the ip command; run it as root on Linux: %v", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := back(); err != nil {
			t.Error(err)
		}
	})
	c := devWithDefaultTimeout(t, 3) // setting the timeout requires an address for each node
	for n, port := range []int{9092, 9192, 9292} {
		address := fmt.Sprintf("127.0.0.1:%d", port)
		if err := c.Await(address); err != nil {
			t.Errorf("node %d: %v", n+1, err)
		}
		if got := toldOf(t, address); len(got) != 3 || !strings.Contains(fmt.Sprint(got), address) {
			t.Errorf("called at %s, it sends clients to %s", address, got)
		}
	}
	topic(t, kafka(t, "127.0.0.1:9092"), "t", "in-sync")
	produce(t, kafka(t, "127.0.0.1:9192"), "t", lines(0, 10))
	c.Do(t, "kill", 1)
	same(t, "t", everything(t, "127.0.0.1:9292", "t", 10), lines(0, 10))
}
