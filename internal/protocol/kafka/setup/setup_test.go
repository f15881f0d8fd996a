package setup

import (
	"testing"

	"trine/internal/protocol"
)

func TestSettingsOfAKafkaBrokerReachWhatTheyAreAbout(t *testing.T) {
	c := Settings{Settings: protocol.Borrowed{"group.max.size": 8, "transaction.max.timeout.ms": "1000",
		"auto.leader.rebalance.enable": false, "follower.replication.throttled.rate": 5000}}
	r, err := c.rules()
	if err != nil || r.rates["follower.replication.throttled.rate"] != "5000" || r.groups.SizeMax != 8 || r.transactions.TimeoutMsMax != 1000 || c.Return()("kafka/orders/0") >= 0 {
		t.Errorf("%+v, %v", r, err)
	}
}

func TestEachNodeHasItsOwnPortOnTheLoadBalancer(t *testing.T) {
	c := &Settings{Listen: "10.0.0.2:9092", ListenTLS: "10.0.0.2:9093", More: []string{"INSIDE://10.0.0.2:29092"},
		Told: []string{"INSIDE://node2:29092"}}
	_, got := c.names(&protocol.Node{ID: 2, Advertise: "node2", LoadBalancer: "lb"})
	if want := "PLAINTEXT://lb:9292,SSL://lb:9293,INSIDE://node2:29092"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if _, err := c.doors(&protocol.Node{ID: 1000, LoadBalancer: "lb"}); err == nil {
		t.Error("node 1000 was given a port above 65535")
	}
}
