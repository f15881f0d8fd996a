package rocketmq

import (
	"strconv"
	"strings"
	"testing"

	"trine/internal/protocol/rocketmq/wire"
	"trine/tests/support/inventory"
)

func TestEveryRequestOfRocketMQIsServedOrListedAsUnsupported(t *testing.T) {
	const release533 = 479
	if wire.ProtocolVersion != release533 {
		t.Error("the announced release has changed; update the inventories in testdata, admin/testdata and proxy/testdata")
	}
	s := guarded(t, nil)
	r := s.raw(t)
	inventory.Check(t, "testdata/requests.txt", func(entry string) bool {
		code, err := strconv.Atoi(strings.Fields(entry)[0])
		if err != nil {
			t.Fatal(err)
		}
		response := r.ask(code, signed("rocketmq", "12345678", fields{}, "{}"), "{}")
		return response.Code != wire.NotSupported
	})
}
