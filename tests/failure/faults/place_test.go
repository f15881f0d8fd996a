package faults

import (
	"net"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/tests/support/nodes"
)

// serve starts one node with flags and waits until it serves.
func serve(t *testing.T, flags ...string) *nodes.Process {
	t.Helper()
	dir := t.TempDir()
	p, err := nodes.Start(filepath.Join(dir, "log"), append([]string{"serve", "--data",
		filepath.Join(dir, "data")}, flags...)...)
	if err == nil {
		t.Cleanup(p.Stop)
		err = p.Await("msg=serving")
	}
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// toldOf gives where a Kafka client is sent that calls address.
func toldOf(t *testing.T, address string) (at []string) {
	t.Helper()
	m, err := kadm.NewClient(kafka(t, address)).BrokerMetadata(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, b := range m.Brokers {
		at = append(at, net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))))
	}
	return at
}

// at gives the standard flags of a node that listens on an address.
func at(host string) []string {
	return []string{"--listen", host + ":7400", "--amqp", host + ":5672", "--kafka", host + ":9092",
		"--nameserver", host + ":9876", "--broker", host + ":10911", "--http", host + ":15672"}
}

// TestATopicThatCreatesItselfOnANodeAloneHasOneCopy is Kafka's own default.
func TestATopicThatCreatesItselfOnANodeAloneHasOneCopy(t *testing.T) {
	serve(t, at(nodes.Host())...)
	cl := kafka(t, nodes.Host()+":9092", kgo.AllowAutoTopicCreation())
	produce(t, cl, "by-itself", lines(0, 3))
	topics, err := kadm.NewClient(cl).ListTopics(t.Context(), "by-itself")
	if err != nil {
		t.Fatal(err)
	}
	if n := len(topics["by-itself"].Partitions[0].Replicas); n != 1 {
		t.Errorf("%d copies, not 1", n)
	}
	same(t, "by-itself", everything(t, nodes.Host()+":9092", "by-itself", 3), lines(0, 3))
}
