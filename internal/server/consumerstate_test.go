package server

import (
	"testing"

	"trine/internal/front/interop"
)

func TestOnlyTheStateOfConsumersMayUseTheDiskReserve(t *testing.T) {
	for stream, want := range map[string]bool{
		"kafka/__consumer_offsets/7": true, "kafka/__share_group_state/0": true, "rocket/offsets": true, "rocket/pop": true,
		"rocket/lite.state/chats": true, "amqp/mqtt/sessions/3": true,

		"kafka/__consumer_offsets2/0": false, "kafka/__transaction_state/0": false, "rocket/pop/broker-1/0": false,
		"rocket/offsets/broker-1/0": false, "amqp/mqtt/retained/%2F/messages": false, "amqp/q/%2F/rocket/pop": false,
	} {
		if got := interop.IsConsumerState(stream); got != want {
			t.Errorf("%s: got %v, want %v", stream, got, want)
		}
	}
}
