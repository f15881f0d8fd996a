package setup

import (
	"testing"

	"trine/internal/protocol"
)

func TestSettingsOfAKafkaBrokerReachWhatTheyAreAbout(t *testing.T) {
	c := Settings{Settings: protocol.Borrowed{"group.max.size": 8, "transaction.max.timeout.ms": "1000",
		"auto.leader.rebalance.enable": false, "follower.replication.throttled.rate": 5000}}
	r, err := c.rules()
	if err != nil || r.rates["follower.replication.throttled.rate"] != "5000" || r.groups.SizeMax != 8 || r.transactions.TimeoutMsMax != 1000 || c.Return() >= 0 {
		t.Errorf("%+v, %v", r, err)
	}
}
