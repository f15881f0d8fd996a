package monitor

import (
	"testing"
)

func TestClientsAreFilteredByProtocolOrVariant(t *testing.T) {
	all := []Client{{Protocol: "amqp"}, {Protocol: "amqp", Variant: "1.0"}, {Protocol: "kafka"},
		{Protocol: "amqp", Variant: "MQTT 3.1"}, {Protocol: "amqp", Variant: "MQTT 3.1.1"}}
	for protocol, want := range map[string]int{"amqp": 2, "amqp/1.0": 1, "amqp/stream": 0, "mqtt": 2, "mqtt/3.1": 1, "stomp": 0} {
		page, err := FindClients(all, new(Viewer), ClientFilter{Protocol: protocol})
		if err != nil || len(page.Items) != want {
			t.Errorf("%s: got %+v, %v; want %d clients", protocol, page, err, want)
		}
	}
}
