package stomp

import (
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front/fronttest"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/service/auth"
)

func TestChangedTopicPermissionCancelsSubscription(t *testing.T) {
	b := fronttest.New()
	gate, err := auth.New(b.Cluster(), auth.Options{HashCost: auth.MinHashCost})
	if err != nil {
		t.Fatal(err)
	}
	p := newNode(t, b, model.Options{Gate: gate}).connect()
	p.send("SUBSCRIBE|id:1|destination:/topic/open", "SUBSCRIBE|id:2|destination:/topic/secret|receipt:r").want("RECEIPT r")
	change, err := auth.PermitTopic(auth.Topic{User: "guest", Tenant: "/", Exchange: "amq.topic", Write: ".*", Read: "^open$"})
	if err != nil {
		t.Fatal(err)
	}
	b.Cluster().Put([]core.Change{change}, func(core.Revision, error) {})
	got := ""
	for deadline := time.Now().Add(30 * time.Second); got == "" && time.Now().Before(deadline); time.Sleep(time.Millisecond) {
		got = p.run().received() // a goroutine checks the consumers
	}
	if got != "ERROR Server cancelled subscription" {
		t.Fatalf("got %q, want the end of one subscription", got)
	}
	p.send("SEND|destination:/topic/secret||secret", "SEND|destination:/topic/open||open").want("MESSAGE open")
}
