package driver

import (
	"testing"

	"trine/internal/backup"
	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/standby"
	_ "trine/tests/support/protocols"
)

// emptyCore is a node without streams.
type emptyCore struct{ backup.Core }

func (emptyCore) Streams() front.Streams { return emptyStreams{} }

type emptyStreams struct{ front.Streams }

func (emptyStreams) Lookup(string) *core.Stream { return nil }

func TestLostDeadLettersOfADeletedQueueAreListedUnderItsName(t *testing.T) {
	queue := core.Stream{Definition: core.Definition{Name: "amqp/q/shop/orders", Queue: &core.QueueSettings{}}}
	d := &Driver{o: Options{Core: emptyCore{}}}
	got := d.lostParts(&standby.Loss{Name: queue.ToRemnant(1).To, Queue: true, End: 1, Messages: 1})[0].LostMessages
	if got.Protocol != "amqp" || got.VHost != "shop" || got.Name != "orders" {
		t.Errorf("got %+v, want the AMQP queue orders in the virtual host shop", got)
	}
}
